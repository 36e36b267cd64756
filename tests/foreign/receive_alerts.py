"""Receives webhooks and e-mail, and prints each as a line of JSON. The first line has the ports.

Arguments: the address to listen on, and a folder with cert.pem and key.pem.
"""

import asyncio
import collections
import contextlib
import email
import email.policy
import http.server
import json
import ssl
import sys
import threading
import time

from aiosmtpd.smtp import SMTP, AuthResult

HOST, FOLDER = sys.argv[1:]
printing = threading.Lock()
attempts = collections.Counter()


def report(**members):
    with printing:
        print(json.dumps(members), flush=True)


class Webhook(http.server.BaseHTTPRequestHandler):
    """The first part of the path chooses the response."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        name = self.path.split("/")[1]
        attempts[name] += 1
        status = {"moved": 307, "broken": 500, "flaky": 503 if attempts[name] < 3 else 200}.get(name, 200)
        if name == "limited" and attempts[name] == 1:
            status = 429
        headers = {key.lower(): value for key, value in self.headers.items()}
        report(to=name, headers=headers, body=json.loads(body), seconds=time.monotonic())
        if name == "silent":
            threading.Event().wait()
        self.send_response(status)
        self.send_header("location", "/elsewhere")
        if status == 429:
            self.send_header("retry-after", "4")
        self.end_headers()
        # Some servers repeat the request, with its secrets, in an error.
        if status != 200:
            with contextlib.suppress(ConnectionError):
                self.wfile.write(f"{self.path} {self.headers}".encode())

    def log_message(self, *_):
        pass


class Mailbox:
    async def handle_RCPT(self, server, session, envelope, address, options):
        attempts[address] += 1
        if address.startswith("gone@"):
            return "550 No such mailbox"
        if address.startswith("greylisted@") and attempts[address] < 3:
            return "451 Try again later"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        report(
            to="mail",
            greeting=session.host_name,
            sender=envelope.mail_from,
            recipients=envelope.rcpt_tos,
            headers={key.lower(): str(value) for key, value in message.items()},
            defects=[str(defect) for part in [message, *message.values()] for defect in part.defects],
            body=message.get_content(),
        )
        return "250 OK"


def login(server, session, envelope, mechanism, data):
    report(to="login", is_encrypted=server.transport.get_extra_info("ssl_object") is not None)
    return AuthResult(success=(data.login, data.password) == (b"watershed", b"secret-of-mail"), handled=False)


async def main():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{FOLDER}/cert.pem", f"{FOLDER}/key.pem")

    async def mail(encryption=None, **options):
        def session():
            return SMTP(Mailbox(), hostname="mail.test", authenticator=login, auth_require_tls=False, **options)

        server = await asyncio.get_running_loop().create_server(session, HOST, 0, ssl=encryption)
        return server.sockets[0].getsockname()[1]

    web = http.server.ThreadingHTTPServer((HOST, 0), Webhook, bind_and_activate=False)
    web.request_queue_size = 256
    web.server_bind()
    web.server_activate()
    report(
        http=web.server_port,
        plain=await mail(),
        starttls=await mail(tls_context=tls, require_starttls=True, auth_required=True),
        tls=await mail(tls, auth_required=True),
    )
    await asyncio.to_thread(web.serve_forever)


asyncio.run(main())
