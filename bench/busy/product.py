"""Months of a product's analytics, as Segment's libraries send them.

Visitors browse with an anonymous id. One in seven signs up, returns less and less often, sometimes on a
new device, and pays through the server with only a user id.
"""

import random
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from busy.events import Request

DAY_S = 86_400
EVENTS_PER_SESSION = 5.55
BATCH_EVENTS = 500
SYSTEMS = ("Windows NT 10.0; Win64; x64", "Macintosh; Intel Mac OS X 10_15_7", "Linux; Android 10; K")
AGENTS = [
    f"Mozilla/5.0 ({system}) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/{version}.0.0.0 Safari/537.36"
    for system in SYSTEMS
    for version in range(138, 146)
]
REFERRERS = ["", "", "https://search.example/", "https://news.example/", "https://social.example/"]
ZONES = [("en-US", "America/New_York"), ("en-US", "America/Los_Angeles"), ("de-DE", "Europe/Berlin"), ("ja-JP", "Asia/Tokyo")]
NOUNS, VERBS = ("Note", "Board", "File", "Comment", "Report", "Filter"), ("Opened", "Created", "Edited", "Shared", "Deleted")
FEATURES = [f"{noun} {verb}" for noun in NOUNS for verb in VERBS]
PLANS = ["free"] * 6 + ["team", "team", "pro"]
CLOCK = [f"{s // 3600:02}:{s // 60 % 60:02}:{s % 60:02}" for s in range(DAY_S)]
LIBRARY = '"library":{"name":"analytics.js","version":"next-1.81.0"}'


class Call(NamedTuple):
    ms: int
    json: str
    # The row of ClickHouse's table, which has the true person and plan.
    row: str


class Product:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        # The id, the first device and the plan of each.
        self.users: list[tuple[str, str, str]] = []

    def uuid(self) -> str:
        digits = f"{self.random.getrandbits(120):030x}"
        return f"{digits[:8]}-{digits[8:12]}-4{digits[12:15]}-a{digits[15:18]}-{digits[18:]}"

    def work(self, most: int) -> list[str]:
        draw = self.random.random
        return [FEATURES[int(30 * draw() ** 3)] if draw() < 0.6 else "page" for _ in range(int(most * draw() ** 2))]

    def session(self, midnight_s: int, date: str, known: int) -> Iterator[Call]:
        draw = self.random.random
        if known and draw() < 0.45:
            user, device, plan = self.users[known - 1 - int(known * draw() ** 3)]
            if not (is_signed_in := draw() < 0.9):
                device = self.uuid()
            steps = ["page", "identify", *self.work(22)] + ["Activation"] * (draw() < 0.1) + ["Purchase"] * (draw() < 0.08)
        else:
            user, device, plan, is_signed_in, steps = "", self.uuid(), "", False, ["page"] * (1 + int(5 * draw() ** 3))
            if draw() < 1 / 7:
                user, plan = self.uuid(), PLANS[int(9 * draw())]
                self.users.append((user, device, plan))
                steps += ["identify", "Signup", *self.work(12)] + ["Activation"] * (draw() < 0.4)
        kind, ms, referrer = int(device[:6], 16), int(draw() * 84_000_000), REFERRERS[int(5 * draw())]
        locale, zone = ZONES[kind // 24 % 4]
        context = f'"sessionId":"{self.uuid()}","userAgent":"{AGENTS[kind % 24]}","locale":"{locale}","timezone":"{zone}",{LIBRARY}'
        page = path = ""
        for name in steps:
            ms, price = ms + 500 + int(60_000 * draw() ** 2), 0
            is_signed_in |= name == "identify"
            if name == "page":
                path = f"/boards/{int(user[:5], 16) + int(3 * draw())}" if is_signed_in else f"/blog/post-{int(400 * draw() ** 4)}"
                page = f'{{"path":"{path}","referrer":"{referrer}","search":"","title":"Boards","url":"https://app.example{path}"}}'
                body = f'"type":"page","properties":{page}'
            elif name == "identify":
                body = f'"type":"identify","traits":{{"plan":"{plan}","email":"{user[:8]}@mail.example"}}'
            elif name == "Purchase":
                price = 9 + 10 * int(9 * draw())
                body = f'"type":"track","event":"{name}","properties":{{"plan":"{plan}","price":{price}}}'
            else:
                more = f'"items":{int(40 * draw() ** 3)},"via":"{"menu" if draw() < 0.7 else "keyboard"}"'
                body = f'"type":"track","event":"{name}","properties":{{"plan":"{plan}",{more}}}'
            if is_signed_in:
                body += f',"userId":"{user}"'
            if not price:
                body += f',"anonymousId":"{device}","context":{{"page":{page},{context}}}'
            at = f"{date}T{CLOCK[ms // 1000]}.{ms % 1000:03}"
            row = f"{at}\t{name}\t{user or device}\t{plan}\t{path}\t{price}\n"
            yield Call(midnight_s * 1000 + ms, f'{{{body},"messageId":"{self.uuid()}","timestamp":"{at}Z"}}', row)


def requests(day: dict[str, Any], truth: Path) -> Iterator[Request]:
    """The calls of each day in the order of time. Their rows go to the file `truth`."""
    product, midnights = Product(day["seed"]), range(day["from_s"], day["to_s"], DAY_S)
    sessions = round(day["events"] / len(midnights) / EVENTS_PER_SESSION)
    with truth.open("w") as rows:
        for midnight_s in midnights:
            date, known = time.strftime("%F", time.gmtime(midnight_s)), len(product.users)
            calls = sorted(call for _ in range(sessions) for call in product.session(midnight_s, date, known))
            rows.writelines(call.row for call in calls)
            for first in range(0, len(calls), BATCH_EVENTS):
                batch = calls[first : first + BATCH_EVENTS]
                yield "/v1/batch", len(batch), f'{{"batch":[{",".join(call.json for call in batch)}]}}'.encode()
