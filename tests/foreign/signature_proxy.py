"""A proxy before a REST catalog that admits only requests whose SigV4 signature botocore arrives at too.

Like S3 Tables, it gives clients a percent-encoded ARN as their prefix. It prints its address.

Usage: signature_proxy.py UPSTREAM SERVICE REGION KEY_ID SECRET SESSION_TOKEN
"""

import json
import re
import sys
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

UPSTREAM, SERVICE, REGION, KEY_ID, SECRET, SESSION = sys.argv[1:]
PREFIX = "arn%3Aaws%3As3tables%3Aeu-west-1%3A1%3Abucket%2Flake"


class Handler(BaseHTTPRequestHandler):
    def is_signed(self, body: bytes) -> bool:
        given = self.headers.get("authorization", "")
        names = re.search("SignedHeaders=([^,]+)", given)
        if not names:
            return False
        headers = {name: self.headers[name] for name in names[1].split(";")}
        request = AWSRequest(self.command, f"http://{self.headers['host']}{self.path}", headers, body)
        request.context["timestamp"] = self.headers["x-amz-date"]
        signer = SigV4Auth(Credentials(KEY_ID, SECRET), SERVICE, REGION)
        signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        return (
            given == f"AWS4-HMAC-SHA256 Credential={signer.scope(request)}, {names[0]}, Signature={signature}"
            and headers.get("x-amz-content-sha256") == signer.payload(request)
            and headers.get("x-amz-security-token") == SESSION
        )

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if not self.is_signed(body):
            status, content = 403, b"the signature does not match"
        elif self.path.startswith("/v1/config?"):
            status, content = 200, json.dumps({"overrides": {"prefix": PREFIX}}).encode()
        else:
            upstream = HTTPConnection(UPSTREAM)
            path = "/v1" + self.path.removeprefix(f"/v1/{PREFIX}")
            upstream.request(self.command, path, body, {"content-type": "application/json"})
            response = upstream.getresponse()
            status, content = response.status, response.read()
        self.send_response(status)
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    do_GET = do_HEAD = do_POST = forward


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(f"Running on http://127.0.0.1:{server.server_port}", file=sys.stderr, flush=True)
server.serve_forever()
