"""Pushes numbered profiles in the background, and checks that each acknowledged one is stored exactly once."""
import base64
import contextlib
import http.client
import json
import threading
import time
import uuid
from typing import Any, Self

from helm_release import require, wait_until

import drills
import exercised

PAUSE_SECONDS = 0.25


def call(url: str, body: dict[str, Any], token: str) -> dict[str, Any] | None:
    """Sends a JSON request and returns the response, or None for a failure that a client would retry."""
    headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {token}"} if token else {})
    with contextlib.suppress(OSError, http.client.HTTPException):
        status, text = exercised.ask(url, "POST", json.dumps(body).encode(), headers)
        require(status in (200, 429) or status >= 500, f"{url} answered {status}: {text}")
        return json.loads(text) if status == 200 else None
    return None


class Ledger:
    def __init__(self, push_url: str, query_url: str, push_token: str = "", query_token: str = "") -> None:
        self.push_token, self.query_token = push_token, query_token
        self.push_url, self.query_url = push_url, query_url
        self.since_ms = int(time.time() * 1000)
        self.acknowledged = self.repeated = 0
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.push)

    def __enter__(self) -> Self:
        self.thread.start()
        self.check()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self.thread.join()

    def push(self) -> None:
        """Repeats each push with the same ID until it is acknowledged. Eight services spread the pushes over the ingesters."""
        raw = base64.b64encode(exercised.PROFILE.read_bytes()).decode()
        while not self.over.wait(PAUSE_SECONDS):
            labels = {"__name__": "process_cpu", "service_name": f"ledger-{self.acknowledged % 8}", "number": str(self.acknowledged)}
            body = {"series": [{"labels": [{"name": name, "value": value} for name, value in labels.items()],
                                "samples": [{"rawProfile": drills.stamped(raw), "ID": str(uuid.uuid4())}]}]}
            while call(f"{self.push_url}/push.v1.PusherService/Push", body, self.push_token) is None:
                self.repeated += 1
                if self.over.wait(PAUSE_SECONDS):
                    return
            self.acknowledged += 1

    def check(self) -> str:
        """Waits for a few more pushes, and then checks that the first successful query returns every acknowledged push exactly once."""
        count = self.acknowledged + 8
        wait_until(lambda: self.acknowledged >= count or not self.thread.is_alive(), "pushes are acknowledged")
        require(self.thread.is_alive(), "a push failed with an error that cannot be retried")
        return self.verify()

    def verify(self) -> str:
        """Like `check`, for a ledger that may have stopped pushing."""
        count = self.acknowledged
        times = self.count_stored()
        wrong = {number: times.get(number, 0) for number in range(count) if times.get(number) != 1}
        require(not wrong, f"acknowledged pushes that are not stored exactly once (number: times): {wrong}")
        return f"{count} pushes stored once, {self.repeated} repeated"

    def count_stored(self) -> dict[int, float]:
        """Returns how many times the first successful query counts each push, by its number."""
        answer = None

        def query() -> bool:
            nonlocal answer
            answer = call(f"{self.query_url}/querier.v1.QuerierService/SelectSeries", {
                "profileTypeID": drills.TYPE, "labelSelector": '{service_name=~"ledger-.*"}', "groupBy": ["number"], "step": 60,
                "start": self.since_ms - 120_000, "end": int(time.time() * 1000) + 120_000}, self.query_token)
            return answer is not None
        wait_until(query, "a query is answered")
        return {int(series["labels"][0]["value"]): sum(point.get("value", 0) for point in series["points"]) / drills.VALUE_NS
                for series in (answer or {}).get("series", [])}
