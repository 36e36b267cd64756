"""The events of a small product: spans, logs, track events, page views and web vitals in equal numbers."""

import random
from datetime import datetime, timedelta
from typing import Any

SERVICES = ["frontend", "checkout", "cart", "catalog", "payment"]
WORDS = "the request for order item of user was sent to payment service and card declined after retry".split()


def product_events(start: datetime, per_type: int, seconds: int = 3600) -> list[dict[str, Any]]:
    """Events of each type within `seconds` after `start`. Their values depend only on `start`."""
    rng = random.Random(start.isoformat())
    events: list[dict[str, Any]] = []
    for n in range(per_type):
        if n % 4 == 0:
            trace, user = f"{rng.getrandbits(128):032x}", rng.randrange(2_000)
        path, is_error = f"/items/{rng.randrange(500)}", rng.random() < 0.02
        server = {"service_name": rng.choice(SERVICES), "trace_id": trace}
        browser = {"service_name": "web", "actor_id": f"user-{user}", "session_id": f"{user}-{start:%j%H}", "http_path": path}
        by_type: dict[str, dict[str, Any]] = {
            "trace": server | {
                "event_name": rng.choice(["GET /items/{id}", "POST /checkout", "SELECT orders"]),
                "span_id": f"{rng.getrandbits(64):016x}",
                "duration_ms": round(rng.lognormvariate(3, 1), 3),
                "outcome": "error" if is_error else "success",
                "http_status": 500 if is_error else 200,
                "attributes": {"url.path": path, "user.id": f"user-{user}"},
            },
            "log": server | {
                "event_name": "log",
                "log_level": "error" if is_error else "info",
                "log_message": f"{' '.join(rng.choices(WORDS, k=8))} {rng.randrange(100_000)}",
            },
            "track": browser | {
                "event_name": rng.choice(["Search", "Signup", "Purchase"]),
                "properties": {"plan": rng.choice(["free", "pro", "team"]), "price": rng.randrange(200)},
            },
            "page": browser | {"event_name": "Page Viewed", "http_url": f"https://shop.example{path}"},
            "vital": browser | {"event_name": "LCP", "vital_name": "LCP", "vital_value": round(rng.lognormvariate(7, 0.5), 1)},
        }
        for event_type, values in by_type.items():
            time = start + timedelta(seconds=(n + rng.random()) * seconds / per_type)
            events.append(values | {"id": f"{rng.getrandbits(128):032x}", "event_type": event_type, "timestamp": time.isoformat()})
    return events
