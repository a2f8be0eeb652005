"""Views over all live blocks of a tenant, for Spark with its default settings. They have the names and columns of tenant.sql.

    create_views(spark, "s3a://profiles/tenants/anonymous")
    spark.sql("SELECT service_name, sum(total) FROM profiles GROUP BY ALL").show()

Numbers are only unique in one partition of one block, so always join on (block, part) and one more column."""
from typing import Any

TABLES = ["series", "profiles", "samples", "stacks", "fnstacks", "frames", "functions"]
# A span id as in traces. The stored number has its bytes in reverse order, and Spark reads it as a decimal.
SPAN_ID = "concat(" + ", ".join(f"substr(lower(lpad(conv(string(s.span_id), 10, 16), 16, '0')), {at}, 2)" for at in range(15, 0, -2)) + ")"
VIEWS = {
    "series": """SELECT block, part, series, service_name, profile_type, labels, timestamp_micros(min_time_ns div 1000) AS min_time,
                        timestamp_micros(max_time_ns div 1000) AS max_time, profiles, samples, total, scale
                 FROM flamelake_series""",
    "profiles": """SELECT block, part, series, p.profile, r.service_name, r.profile_type, r.labels, timestamp_micros(p.time_ns div 1000) AS time, p.time_ns,
                          regexp_replace(lower(hex(p.profile_id)), '^(.{8})(.{4})(.{4})(.{4})', '$1-$2-$3-$4-') AS profile_id,
                          p.duration_ns, p.period, p.total, p.samples
                   FROM flamelake_profiles p JOIN series r USING (block, part, series)""",
    "samples": f"""SELECT block, part, series, s.profile, s.stack, s.value * r.scale AS value, {SPAN_ID} AS span_id, lower(hex(s.trace_id)) AS trace_id
                   FROM flamelake_samples s JOIN series r USING (block, part, series)""",
    "stacks": "SELECT block, part, stack, stack - up AS parent, stack + size AS stack_end, location, fnstack FROM flamelake_stacks",
    "frames": "SELECT * FROM flamelake_frames",
    "functions": "SELECT block, part, function, name, coalesce(system_name, name) AS system_name, filename, start_line FROM flamelake_functions",
    "function_tree": """SELECT n.block, n.part, n.fnstack, n.fnstack - n.up AS parent, n.fnstack + n.size AS fnstack_end,
                               CASE WHEN n.fnstack = 0 THEN 'total' ELSE f.name END AS name
                        FROM flamelake_fnstacks n LEFT JOIN functions f USING (block, part, function)""",
    "samples_by_function": """SELECT block, part, p.service_name, p.profile_type, p.labels, p.time, p.profile_id, stack, fnstack,
                                     CASE WHEN fnstack = 0 THEN '' ELSE n.name END AS function, s.value, s.span_id, s.trace_id
                              FROM samples s JOIN profiles p USING (block, part, profile) JOIN stacks k USING (block, part, stack)
                              JOIN function_tree n USING (block, part, fnstack)""",
}


def create_views(spark: Any, tenant_folder: str, from_ns: int = -2**63, until_ns: int = 2**63 - 1) -> None:
    """Creates temporary views over the blocks that are live now. With times, only over those that have profiles in this range."""
    live = spark.read.schema("block STRING, min_time_ns LONG, max_time_ns LONG").json(f"{tenant_folder}/live/blocks.json").collect()
    blocks = [row.block for row in live if row.max_time_ns >= from_ns and row.min_time_ns <= until_ns]
    if not blocks:
        raise ValueError(f"{tenant_folder} has no live block in this range")
    for table in TABLES:
        files = spark.read.parquet(*(f"{tenant_folder}/blocks/{block}/{table}.parquet" for block in blocks))
        files.selectExpr("element_at(split(_metadata.file_path, '/'), -2) AS block", "*").createOrReplaceTempView(f"flamelake_{table}")
    for name, query in VIEWS.items():
        spark.sql(f"CREATE OR REPLACE TEMPORARY VIEW {name} AS {query}")
