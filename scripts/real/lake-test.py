#!/usr/bin/env python3
"""Reads a bucket in the middle of merging with Spark, DuckDB 1 and pyarrow, each with its default settings. All must give the totals that were pushed and
that the API returns. FLAMELAKE_BIN names the server."""
import collections
import json
import os
import pathlib
import random
import runpy
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import Processes

ENGINES = pathlib.Path.home() / ".cache/flamelake/lake-venv"
FORMATS = exercised.ROOT / "docs/formats"
SEED, SERVICES, FUNCTIONS, SAMPLES = 1, 12, 300, 1500
SPANS = ["0123456789abcdef", "00000000000000f1", "fedcba9876543210"]
WITHIN_SECONDS = 180
QUICK = ["--compactor.compaction-interval=500ms", "--compactor.blocks-per-merge-max=3", "--compactor.block-services-max=8"]
BY_FUNCTION = "SELECT service_name, function, sum(value) FROM samples_by_function GROUP BY ALL"
BY_SPAN = "SELECT span_id, sum(value) FROM samples WHERE span_id IS NOT NULL GROUP BY ALL"
BY_SERVICE = "SELECT service_name, sum(total) FROM profiles GROUP BY ALL"

# Sums by (service, function), by (span,) or by (service,).
Totals = collections.Counter[tuple[str, ...]]


def message(*fields: tuple[int, int | bytes]) -> bytes:
    def field(number: int, value: int | bytes) -> bytes:
        if isinstance(value, int):
            return exercised.varint(number << 3) + exercised.varint(value)
        return exercised.varint(number << 3 | 2) + exercised.varint(len(value)) + value
    return b"".join(field(*each) for each in fields)


def draw_profile(chance: random.Random, service: str, pushed: Totals) -> bytes:
    strings = ["", "cpu", "nanoseconds", "span_id", *SPANS, *(f"f{number}" for number in range(FUNCTIONS))]
    first_name = len(strings) - FUNCTIONS
    fields: list[tuple[int, int | bytes]] = [(1, message((1, 1), (2, 2))), (11, message((1, 1), (2, 2))), (12, 10**7), (9, time.time_ns()), (10, 10**10)]
    for number in range(FUNCTIONS):
        fields += [(5, message((1, number + 1), (2, first_name + number))), (4, message((1, number + 1), (4, message((1, number + 1), (2, number)))))]
    for _ in range(SAMPLES):
        stack = [chance.randrange(FUNCTIONS) for _ in range(chance.randint(1, 6))]
        value, span = chance.randint(1, 70_000) * 10**4, chance.randrange(4 * len(SPANS))
        labels = [(3, message((1, 3), (2, 4 + span)))] if span < len(SPANS) else []
        fields.append((2, message((1, b"".join(exercised.varint(number + 1) for number in stack)), (2, value), *labels)))
        for key in [(service, f"f{stack[0]}"), (service,), *([(SPANS[span],)] if labels else [])]:
            pushed[key] += value
    return message(*fields, *((6, text.encode()) for text in strings))


def push_block(url: str, chance: random.Random, pushed: Totals) -> None:
    for service in (f"service-{number}" for number in range(SERVICES)):
        labels = [(1, message((1, name), (2, value))) for name, value in [(b"__name__", b"process_cpu"), (b"service_name", service.encode())]]
        body = message((1, message(*labels, (2, message((1, draw_profile(chance, service, pushed)))))))
        status, text = exercised.ask(f"{url}/push.v1.PusherService/Push", "POST", body, {"content-type": "application/proto"})
        assert status == 200, text
    assert exercised.ask(f"{url}/ingester/flush", "POST")[0] == 204


def live_blocks(tenant: pathlib.Path) -> list[dict[str, Any]]:
    listing = tenant / "live/blocks.json"
    return [json.loads(line) for line in listing.read_text().splitlines()] if listing.exists() else []


def fill(url: str, tenant: pathlib.Path, pushed: Totals) -> None:
    """Pushes until the list of live blocks has shards and a new block, while the source blocks of the merges have not been deleted yet."""
    chance, end = random.Random(SEED), time.monotonic() + WITHIN_SECONDS
    while time.monotonic() < end:
        before = time.time_ns()
        push_block(url, chance, pushed)
        while time.monotonic() < end and not any(block["max_time_ns"] >= before for block in live_blocks(tenant)):
            time.sleep(0.05)
        bits = [block.get("shard_bits", 0) for block in live_blocks(tenant)]
        if 0 in bits and max(bits) > 0 and len(list(tenant.glob("blocks/*/block.json"))) > len(bits):
            return
    sys.exit(f"no merge within {WITHIN_SECONDS} s")


def as_totals(rows: Iterable[Any]) -> Totals:
    totals: Totals = collections.Counter()
    for *key, value in rows:
        totals[tuple(key)] += int(value)
    return totals


def read_api(url: str) -> Totals:
    def flame_graph(selector: str, **more: list[str]) -> Any:
        now = int(time.time() * 1000)
        query = {"profileTypeID": exercised.TYPE, "labelSelector": selector, "start": now - 3_600_000, "end": now + 60_000, "maxNodes": 1_000_000, **more}
        status, text = exercised.ask(f"{url}/querier.v1.QuerierService/SelectMergeStacktraces", "POST", json.dumps(query).encode(), {"content-type": "application/json"})
        assert status == 200, text
        return json.loads(text)["flamegraph"]

    rows: list[tuple[str, ...]] = [(span, flame_graph("{}", spanSelector=[span])["total"]) for span in SPANS]
    for service in (f"service-{number}" for number in range(SERVICES)):
        graph = flame_graph(f'{{service_name="{service}"}}')
        bars = [number for level in graph["levels"][1:] for number in level["values"]]
        rows += [(service, graph["total"]), *((service, graph["names"][int(name)], own) for own, name in zip(bars[2::4], bars[3::4], strict=True))]
    return as_totals(rows)


def read_duckdb(tenant: pathlib.Path) -> Totals:
    import duckdb
    assert duckdb.__version__.startswith("1.")
    duckdb.execute(f"SET VARIABLE flamelake_blocks = (SELECT list('{tenant}/blocks/' || block) FROM read_ndjson('{tenant}/live/blocks.json'))")
    duckdb.execute((FORMATS / "tenant.sql").read_text())
    for view in ("stacks", "frames", "functions"):
        assert duckdb.execute(f"SELECT * FROM {view}").fetchall()
    return as_totals(row for query in (BY_FUNCTION, BY_SPAN, BY_SERVICE) for row in duckdb.execute(query).fetchall())


def read_spark(tenant: pathlib.Path) -> Totals:
    from pyspark.sql import SparkSession
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    spark = SparkSession.builder.master("local[2]").config("spark.ui.enabled", "false").getOrCreate()
    try:
        views = runpy.run_path(str(FORMATS / "tenant_spark.py"))
        views["create_views"](spark, str(tenant))
        for view in [*views["VIEWS"], *(f"flamelake_{table}" for table in views["TABLES"])]:
            # Writing to the `noop` sink makes Spark decode every column.
            spark.table(view).write.format("noop").mode("overwrite").save()
        return as_totals(row for query in (BY_FUNCTION, BY_SPAN, BY_SERVICE) for row in spark.sql(query).collect())
    finally:
        spark.stop()


def read_pyarrow(tenant: pathlib.Path) -> Totals:
    import pyarrow.parquet
    rows: list[tuple[Any, ...]] = []
    for block in live_blocks(tenant):
        tables = {file.stem: pyarrow.parquet.read_table(file).to_pylist() for file in (tenant / "blocks" / block["block"]).glob("*.parquet")}
        series, stacks, nodes, functions = ({(row["part"], row[key]): row for row in tables[table]} for table, key in
                                            [("series", "series"), ("stacks", "stack"), ("fnstacks", "fnstack"), ("functions", "function")])
        rows += [(series[row["part"], row["series"]]["service_name"], row["total"]) for row in tables["profiles"]]
        for sample in tables["samples"]:
            part = sample["part"]
            own = series[part, sample["series"]]
            function = functions[part, nodes[part, stacks[part, sample["stack"]]["fnstack"]]["function"]]
            rows.append((own["service_name"], function["name"], sample["value"] * own["scale"]))
            if sample["span_id"] is not None:
                rows.append((sample["span_id"].to_bytes(8, "little").hex(), sample["value"] * own["scale"]))
    return as_totals(rows)


def main() -> None:
    if pathlib.Path(sys.prefix) != ENGINES:
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "lake"], check=True)
        os.execv(ENGINES / "bin/python", [str(ENGINES / "bin/python"), __file__])
    print(f"seed {SEED}")
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        server, tenant = Processes(folder), pathlib.Path(folder, "data/tenants/anonymous")
        pushed: Totals = collections.Counter()
        try:
            server.start("server", exercised.binary(), "--target=all", "--server.http-listen-address=127.0.0.1", f"--server.http-listen-port={server.port('server')}",
                         "--server.grpc-listen-address=127.0.0.1", "--server.grpc-listen-port=0", f"--storage.filesystem.dir={folder}/data", *QUICK)
            server.ready("server")
            fill(server.url("server"), tenant, pushed)
            found = {"API": read_api(server.url("server"))}
            server.stop("server", signal.SIGKILL)
        finally:
            server.end()
        print(f"live: {[(block['level'], block.get('shard')) for block in live_blocks(tenant)]} (level, shard); {len(list(tenant.glob('blocks/*')))} blocks in the folder")
        found |= {"DuckDB 1": read_duckdb(tenant), "pyarrow": read_pyarrow(tenant), "Spark": read_spark(tenant)}
    for reader, totals in found.items():
        assert totals == pushed, f"{reader} has too much of {(totals - pushed).most_common(3)} and too little of {(pushed - totals).most_common(3)}"
        print(f"{reader}: all {len(pushed)} sums are right")


if __name__ == "__main__":
    main()
