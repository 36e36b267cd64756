"""The services of production.sh: port 9000 leads to the S3 server's socket file, and port 9001 prints chat messages."""

import asyncio
import contextlib
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

HOST = "10.0.0.254"


class Chat(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        print(self.rfile.read(int(self.headers["content-length"])).decode(), flush=True)
        self.send_response(200)
        self.end_headers()


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(ConnectionError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()


async def relay(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    from_server, to_server = await asyncio.open_unix_connection(sys.argv[1])
    await asyncio.gather(copy(from_client, to_server), copy(from_server, to_client))


async def main() -> None:
    threading.Thread(target=HTTPServer((HOST, 9001), Chat).serve_forever, daemon=True).start()
    await (await asyncio.start_server(relay, HOST, 9000)).serve_forever()


asyncio.run(main())
