# The routes and the prose of the HTTP API. `make docs` joins them with the types into the OpenAPI document, and writes docs/http-api.md from that.
# `Route` in src/routes.rs explains the fields. Links are relative to the folder docs.
openapi: 3.1.0
info:
  title: Flamelake
  version: set by the server
  description: |
    One port serves everything: `server.http-listen-port`, 4040 by default. The examples work in a shell
    while a server runs on the same machine. They use profiles of a service `shop`, and these variables:

    ```sh
    export FLAMELAKE=http://127.0.0.1:4040
    export CPU=process_cpu:cpu:nanoseconds:cpu:nanoseconds
    now=$(date +%s)
    range='"start":'$((now - 3600))'000,"end":'$((now + 60))'000'
    selection=$range',"profileTypeID":"'$CPU'","labelSelector":"{service_name=\"shop\"}"'
    ```

    ## Calling it

    **Methods** have the path `/<package>.<Service>/<Method>`. Send a `POST` with a message as JSON, as in the examples, or use Connect, gRPC or gRPC-Web. Methods
    that only read also accept Connect's `GET`. `grpcurl -plaintext HOST:4040 describe` shows their messages. [Protocols and encodings](compatibility/wire.md) describes compression, error codes and JSON.

    **Tenants.** With `auth.multitenancy-enabled`, add the header `X-Scope-OrgID`, for example `-H 'X-Scope-OrgID: shop'`. Reads can name several tenants, as in
    `a|b`.

    **Tokens.** With `auth.tokens-file`, add `-H "Authorization: Bearer $TOKEN"`. [Security](security.md) lists the permission that each route needs. Routes for
    *operators* work without a token only for the server's [own user and root](security.md#operators), on its machine.

    **Clients** can be generated from the OpenAPI document, for example with `openapi-python-client generate --url $FLAMELAKE/api/v1/openapi.json`. Later releases add fields.

    **Errors** are a [ServerError](#servererror-type). If an answer leaves out damaged data, the header `x-flamelake-partial` says what is missing.
    If the look-back or the retention cuts the range, the header `x-flamelake-range-cut` says so.

    **Addresses.** A URL that ends in a slash works: `//ingest` is `/ingest`.
servers: [{url: ../..}]
security: [{}, {token: []}, {tenant: []}, {token: [], tenant: []}]
components:
  securitySchemes:
    token: {type: http, scheme: bearer}
    tenant: {type: apiKey, in: header, name: X-Scope-OrgID}
tags:
  - name: Sending profiles
    routes:
      POST /push.v1.PusherService/Push: {summary: "Stores pprof profiles with labels, from SDKs and Grafana Alloy"}
      POST /ingest: {id: ingest, summary: "Stores the file of a profiler. The answer is empty, or an [IngestResponse](#ingestresponse-type)", body: application/octet-stream,
        parameters: {"name, from, until, now, sampleRate, spyName, format, aggregationType, fileName": "See [formats](ingest.md#parameters). Only `name` is required"}}
      POST /pyroscope/ingest: {summary: "The same as `/ingest`", body: application/octet-stream}
      POST /v1development/profiles: {summary: "Stores OTLP profiles, as protobuf or JSON", body: application/json application/x-protobuf, returns: application/json}
      POST /otlp/v1development/profiles: {summary: "The same as `/v1development/profiles`", body: application/json application/x-protobuf, returns: application/json}
      GET /api/v1/discarded: {id: list_refusals, summary: Lists the tenant's recent refusals, returns: RefusalList}
      GET /api/v1/costs: {id: list_costs, summary: Lists what each service has cost since the server started, returns: CostList}
    description: |
      ```sh
      curl "$FLAMELAKE/push.v1.PusherService/Push" --json '{"series": [{
        "labels": [{"name": "__name__", "value": "process_cpu"}, {"name": "service_name", "value": "shop"}],
        "samples": [{"rawProfile": "'"$(base64 --wrap=0 cpu.pb.gz)"'"}]}]}'

      curl "$FLAMELAKE/ingest?name=shop" --data-binary @stacks.folded

      curl "$FLAMELAKE/v1development/profiles" --json '{
        "resourceProfiles": [{
          "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]},
          "scopeProfiles": [{"profiles": [{
            "sampleType": {"typeStrindex": 1, "unitStrindex": 2}, "periodType": {"typeStrindex": 3, "unitStrindex": 4}, "period": "10000000",
            "samples": [{"stackIndex": 1, "values": ["2"]}]}]}]}],
        "dictionary": {
          "stringTable": ["", "samples", "count", "cpu", "nanoseconds", "main"],
          "mappingTable": [{}], "functionTable": [{}, {"nameStrindex": 5}],
          "locationTable": [{}, {"lines": [{"functionIndex": 1}]}], "stackTable": [{}, {"locationIndices": [1]}]}}'
      ```

      OTLP also has the gRPC method `opentelemetry.proto.collector.profiles.v1development.ProfilesService/Export`. [Formats](ingest.md#otlp) describes its versions.

      ```sh
      curl "$FLAMELAKE/api/v1/discarded"
      curl "$FLAMELAKE/api/v1/costs"
      ```
  - name: Cardinality
    routes:
      GET /api/v1/cardinality: {id: get_cardinality, summary: Counts active series and the values of labels, returns: Cardinality}
    description: |
      `/api/v1/cardinality` shows which labels make the [active series](compatibility/ingest.md#active-series) of a tenant.

      ```sh
      curl "$FLAMELAKE/api/v1/cardinality"
      ```
  - name: Queries
    routes:
      POST /querier.v1.QuerierService/ProfileTypes: {summary: Lists profile types}
      POST /querier.v1.QuerierService/LabelNames: {summary: Lists the names of labels}
      POST /querier.v1.QuerierService/LabelValues: {summary: Lists the values of a label}
      POST /querier.v1.QuerierService/Series: {summary: Lists sets of labels}
      POST /querier.v1.QuerierService/SelectMergeStacktraces: {summary: Returns a flame graph}
      POST /querier.v1.QuerierService/SelectMergeSpanProfile: {summary: Returns the flame graph of spans}
      POST /querier.v1.QuerierService/SelectMergeProfile: {summary: Returns a merged pprof}
      POST /querier.v1.QuerierService/SelectSeries: {summary: Returns totals over time}
      POST /querier.v1.QuerierService/SelectHeatmap: {summary: Returns a heatmap}
      POST /querier.v1.QuerierService/Diff: {summary: Returns two aligned flame graphs}
      POST /querier.v1.QuerierService/GetProfileStats: {summary: Returns the times of the oldest and newest profile}
      POST /querier.v1.QuerierService/AnalyzeQuery: {summary: Returns an empty message}
    description: |
      [What a query returns](compatibility/query.md) describes each of them.

      ```sh
      curl "$FLAMELAKE/querier.v1.QuerierService/ProfileTypes" --json "{$range}"
      curl "$FLAMELAKE/querier.v1.QuerierService/LabelNames" --json "{$range}"
      curl "$FLAMELAKE/querier.v1.QuerierService/LabelValues" --json "{$range, \"name\": \"service_name\"}"
      curl "$FLAMELAKE/querier.v1.QuerierService/Series" --json "{$range, \"labelNames\": [\"service_name\", \"__profile_type__\"]}"
      curl "$FLAMELAKE/querier.v1.QuerierService/SelectMergeStacktraces" --json "{$selection, \"maxNodes\": 100}"
      curl "$FLAMELAKE/querier.v1.QuerierService/SelectMergeSpanProfile" --json "{$selection, \"spanSelector\": [\"0102030405060708\"]}"
      curl "$FLAMELAKE/querier.v1.QuerierService/SelectMergeProfile" --json "{$selection}"
      curl "$FLAMELAKE/querier.v1.QuerierService/SelectSeries" --json "{$selection, \"step\": 60, \"groupBy\": [\"version\"]}"
      curl "$FLAMELAKE/querier.v1.QuerierService/SelectHeatmap" --json "{$selection, \"step\": 60, \"queryType\": \"HEATMAP_QUERY_TYPE_INDIVIDUAL\"}"
      curl "$FLAMELAKE/querier.v1.QuerierService/Diff" --json "{\"left\": {$selection}, \"right\": {$selection}}"
      curl "$FLAMELAKE/querier.v1.QuerierService/GetProfileStats" --json '{}'
      curl "$FLAMELAKE/querier.v1.QuerierService/AnalyzeQuery" --json '{}'
      ```

      `SelectMergeStacktraces` can also run [asynchronously](async-queries.md).
  - name: Flame graphs as JSON
    routes:
      GET /pyroscope/render: {summary: Returns a flame graph with its timeline, returns: application/json text/plain application/octet-stream,
        parameters: {query: "`type{selector}`", "from, until": The range, "max-nodes, maxNodes": The number of nodes, groupBy: "A label. It can be repeated, and the first one names the groups", aggregation: "`sum` or `avg`", format: "`json` (the default), `dot`, `collapsed` or `pprof`"}}
      GET /pyroscope/render-diff: {summary: Returns two aligned flame graphs of one type, returns: application/json,
        parameters: {"leftQuery, leftFrom, leftUntil, rightQuery, rightFrom, rightUntil": The two sides, "max-nodes, maxNodes": The number of nodes}}
      GET /pyroscope/label-names: {summary: Lists the names of labels, returns: application/json,
        parameters: {"query, from, until": The selection}}
      GET /pyroscope/label-values: {summary: Lists the values of a label, returns: application/json,
        parameters: {label: "Its name. `__name__` lists the profile types", "query, from, until": The selection}}
    description: |
      These routes return the same answers as one document, for links and scripts.

      ```sh
      curl "$FLAMELAKE/pyroscope/render" --get --data-urlencode "query=$CPU{service_name=\"shop\"}" -d from=now-1h
      curl "$FLAMELAKE/pyroscope/render-diff" --get --data-urlencode "leftQuery=$CPU{version=\"1\"}" -d leftFrom=now-1h \
        --data-urlencode "rightQuery=$CPU{version=\"2\"}" -d rightFrom=now-1h
      curl "$FLAMELAKE/pyroscope/label-names"
      curl "$FLAMELAKE/pyroscope/label-values?label=service_name"
      ```

      [Times](compatibility/query.md#plain-routes) can be written as `now-1h`, `2026-11-22T15:00:00Z` or Unix seconds, for example. Without `until`, a range ends
      now. Without `from`, it is one hour long.
  - name: Readings
    routes:
      GET /api/v1/readings: {id: get_readings, summary: "Returns rates, averages and tables", query: ReadingsParameters, form: true, returns: Report}
    description: |
      `/api/v1/readings` returns the numbers that the web UI, the command line and MCP show: the [rate](concepts.md#rate) or [average](concepts.md#average) of a
      selection, by group, over time and by function. For long selectors, `POST` the parameters as a form of at most 1 MiB.

      ```sh
      curl "$FLAMELAKE/api/v1/readings" --get --data-urlencode 'query=cpu{service_name="shop"}' -d groupBy=version -d include=series,functions -d limit=3
      ```

      **Recursion.** In callers and callees, direct repeats of a function are one frame, and each stack is split at its innermost call of the function. The first row
      therefore equals the function's row in the table. Its callees add up to `total` − `self`. Its callers add up to `total`, less the stacks that begin with it.

      **Goroutines** end at their innermost frame outside the runtime. A stack that is wholly in the runtime loses only the frames that park it.
  - name: Kinds of measurement
    routes:
      GET /api/v1/readings/types: {id: list_kinds, summary: Lists the kinds of a selection, query: ReadingsParameters, only: [query, from, until], form: true, returns: KindList}
    description: |
      Agents store one measurement under different types. The names `cpu`, `wall`, `memory`, `alloc`, `goroutines`, `mutex`, `block`, `off_cpu`, `inuse_objects` and
      `alloc_objects` cover all types of the selection that have this meaning and unit. If a process stores two of them at the same time, only one is read for its
      service. The note `other_types` names related types that were left out. A name that matches nothing gives an empty `profile_types`, and that note lists the
      choices. If the selection has CPU time, that holds only for the names above, and any other is `invalid_argument` with the same list.
      So is an ambiguous name. If no type measures bytes in use, as in most JFR recordings, `memory` means the allocated bytes, and that note says so.
      If no type measures allocated bytes, `alloc` means the allocated objects.

      ```sh
      curl "$FLAMELAKE/api/v1/readings/types"
      ```
  - name: Times as people type them
    routes:
      GET /api/v1/times: {id: read_times, summary: Reads a range that a person has typed, returns: ParsedRange,
        parameters: {from: "The start. Default: `now-1h`", until: "The end. Default: `now`", zone: "The person's time zone, such as `Europe/Berlin`. Default: UTC",
          now: "The time that `now` means. Default: the server's clock"}}
    description: |
      `/api/v1/times` reads a range [as the command line does](terminal.md#which-profiles). A text with several readings is `invalid_argument`, and the
      message lists them.

      ```sh
      curl "$FLAMELAKE/api/v1/times" --get --data-urlencode 'from=yesterday 3pm' -d zone=Asia/Shanghai
      ```
  - name: Overviews and traces
    routes:
      GET /api/v1/overview: {id: get_overview, summary: Returns the overview of a service, query: ReadingsParameters, only: [from, until], returns: Overview,
        parameters: {query: "A selector with `service_name=\"NAME\"`"}}
      GET /api/v1/overview/changes: {id: rank_changes, summary: "Ranks [what has changed](alerts.md#what-the-answer-says) in a service", returns: ChangeRanking,
        parameters: {query: "A selector with `service_name=\"NAME\"`", since: "When the trouble was noticed. Default: `until`, or else now",
          until: "The end of the minutes that are compared, at most two hours after `since`. Default: 150 seconds after `since`, or now if that is earlier"}}
      GET /api/v1/overview/marks: {id: list_marks, summary: Lists the services that differ from usual, query: ReadingsParameters, only: [from, until], returns: MarkList,
        parameters: {query: A selector. All services by default}}
      GET /api/v1/traces: {id: find_trace, summary: Finds the samples of a request, query: ReadingsParameters, only: [from, until], returns: TraceReport,
        parameters: {id: "A trace id, a span id, or a text that has one, such as a `traceparent` or a line of a log", query: A selector. All services by default}}
      GET /api/v1/traces/ids: {id: read_ids, summary: Lists the trace ids and span ids in a text, returns: RequestIds, parameters: {text: "Any text, such as a line of a log"}}
      GET /api/v1/readings/why-empty: {id: explain_empty, summary: Explains an empty result, query: ReadingsParameters, only: [query, from, until], returns: EmptyReason}
    description: |
      `/api/v1/overview` says what stands out in one service, in all kinds of measurement at once. Each part has a field `to`, which selects the profiles that show it.
      A matcher on a label that a kind lacks is left out for that kind, with a note.

      ```sh
      curl "$FLAMELAKE/api/v1/overview" --get --data-urlencode 'query={service_name="shop"}'
      ```

      `/api/v1/overview/changes` returns up to three changes of a service at any time, as an alert gets them.

      ```sh
      curl "$FLAMELAKE/api/v1/overview/changes" --get --data-urlencode 'query={service_name="shop"}' -d since=now-10m
      ```

      `/api/v1/overview/marks` lists the services that have a lead at the end of the range, each with its first one. If the range ends in the present, it returns what the last check for incidents has stored, which can be a minute old.

      ```sh
      curl "$FLAMELAKE/api/v1/overview/marks"
      ```

      `/api/v1/traces` looks for a request in all services. It also lists what these services waited for, because a request that waits has no CPU samples.
      Unlike other queries, it also reads profiles that began up to 15 minutes before the range and lasted into it.

      ```sh
      curl "$FLAMELAKE/api/v1/traces?id=4bf92f3577b34da6a3ce929d0e0e4736"
      ```

      `/api/v1/traces/ids` only reads the ids in a text, and writes them as selectors need them.

      ```sh
      curl "$FLAMELAKE/api/v1/traces/ids?text=0xb7ad6b7169203331"
      ```

      `/api/v1/readings/why-empty` takes a query that found nothing. It returns the reason, and what to ask for instead.

      ```sh
      curl "$FLAMELAKE/api/v1/readings/why-empty" --get --data-urlencode 'query=cpu{service_name="shop",colour="red"}'
      ```
  - name: Functions by name
    routes:
      GET /api/v1/functions: {id: find_functions, summary: Finds functions, query: FunctionSearchParameters, returns: FunctionList}
    description: |
      `/api/v1/functions` finds the services that run a function.

      ```sh
      curl "$FLAMELAKE/api/v1/functions?q=main"
      ```

      This route does not read samples. It uses the tables of functions that the profiles of a service share. If the selector names other labels than `service_name`,
      times and types are those of the matching series, but functions are those of the whole service.
  - name: Functions over time
    routes:
      GET /api/v1/functions/series: {id: get_function_series, summary: Returns functions over time, query: ReadingsParameters, only: [from, until, groupBy, step, by, regex, stacks], returns: FunctionTimeline,
        parameters: {query: "`type{selector}`, with the id of a type", function: An exact name. It can be repeated, limit: "10 by default, at most 500"}}
    description: |
      `/api/v1/functions/series` returns the most expensive functions over time.

      ```sh
      curl "$FLAMELAKE/api/v1/functions/series" --get --data-urlencode "query=$CPU{service_name=\"shop\"}" -d limit=3
      ```

      - Every list has one value for each of `timestamps`, and 0 if there is no data. The value at *t* is the sum over profiles after *t* − `step` and up to *t*.
      - Only profiles in the range count. The first timestamp is `from`, and a last, shorter step has a timestamp after `until`. If `from` equals `until`, the
        answer is the one whole step that ends there.
      - With `groupBy`, each function occurs once per group.
      - Values that are not above 0, and stacks without any name, do not count.

      At most 11,000 steps and 2,000,000 values are allowed. Above that, the request fails with `resource_exhausted`.
  - name: What changed
    routes:
      POST /api/v1/compare: {id: compare, summary: Compares two sets of profiles, body: CompareRequest, returns: Comparison text/markdown image/svg+xml,
        parameters: {format: "`json`, `markdown` or `svg`"}}
    description: |
      `POST /api/v1/compare` tells [whether code became more expensive](comparisons.md) between two sets of profiles.

      ```sh
      curl "$FLAMELAKE/api/v1/compare" --json '{"profile_type": "'$CPU'",
        "baseline": {"query": "{service_name=\"shop\", version=\"1\"}", "from": "now-1h"},
        "candidate": {"query": "{service_name=\"shop\", version=\"2\"}", "from": "now-1h"},
        "by": "self", "confidence": 0.95, "min_change": 0.001, "limit": 50, "same_load": false}'
      ```

      Only `profile_type` and the two `from` are required. The thousand most expensive functions are tested. `release` is the [regression](comparisons.md#what-counts-as-a-regression)
      that the summary states, or the pass of [two versions](comparisons.md#two-versions).
  - name: Export to pprof
    routes:
      GET /api/v1/pprof: {id: export_pprof, summary: Returns a pprof file, query: SampleParameters, form: true, returns: application/octet-stream,
        parameters: {query: "`type{selector}`, with the id of a type", "from, until, maxNodes": As for readings, label: "A label to keep on the samples. It can be repeated, and `*` keeps all"}}
    description: |
      `/api/v1/pprof` returns the merged profile as a file.

      ```sh,norun
      curl "$FLAMELAKE/api/v1/pprof" --get --data-urlencode "query=$CPU{service_name=\"shop\"}" -d stacks=own -d label=version --output shop.pb
      ```
  - name: Profiles for Go's compiler
    routes:
      GET /api/v1/pgo/go: {id: export_go_pgo, summary: "Returns a `default.pgo`", returns: application/octet-stream,
        parameters: {"service, query": "a service, a `{selector}`, or both", type: Go's CPU profiles by default, "from, until": "`now-1d` and now by default"}}
    description: |
      `/api/v1/pgo/go` returns a `default.pgo` for `go build -pgo`: the merged CPU profile with the last five frames of each stack. Generic functions keep their type arguments.

      ```sh,norun
      curl "$FLAMELAKE/api/v1/pgo/go?service=shop" --output default.pgo
      ```

      The answer is 404 if there is no profile. It is 400, with the reason, if `go build -pgo` would refuse the file. This is the case for other types than CPU, and
      for profiles without the start lines of functions, such as those of eBPF profilers.
  - name: Findings and releases
    routes:
      GET /api/v1/findings: {id: list_findings, summary: Lists findings, query: FindingParameters, only: [state, kind, service, id, key, active_from, active_until, limit], returns: FindingList}
      POST /api/v1/findings/refresh: {id: refresh_findings, summary: "Lists findings after it has [judged a range](findings.md#operate-the-checks). A querier runs one refresh per tenant at a time", query: FindingParameters, only: [state, kind, service, limit, from, until, incidents], returns: FindingList}
      POST /api/v1/findings/dismiss: {id: dismiss_finding, summary: "[Hides](findings.md#dismiss-a-finding-or-a-service) a finding", query: FindingParameters, only: [id, duration, for_good, reason], returns: Finding}
      POST /api/v1/findings/restore: {id: restore_finding, summary: Shows a finding again, query: FindingParameters, only: [id], returns: Finding}
      POST /api/v1/findings/dismiss-service: {id: dismiss_service, summary: "Hides the present and future findings of a service, and lists its dismissed ones", query: FindingParameters, only: [service, environment, duration, reason], returns: FindingList}
      POST /api/v1/findings/restore-service: {id: restore_service, summary: "Ends the dismissal of a service, and lists its open findings", query: FindingParameters, only: [service, environment], returns: FindingList}
      POST /api/v1/findings/test-receivers: {id: test_receivers, summary: "Sends each [receiver](alerts.md) a test message, and returns their answers", returns: ReceiverTest}
      GET /api/v1/findings/receivers: {id: list_own_receivers, summary: "Lists the tenant's [own receivers](alerts.md#set-your-own-receivers), without their URLs", returns: OwnReceiverList}
      PUT /api/v1/findings/receivers/{name}: {id: set_own_receiver, summary: Creates or replaces an own receiver, body: OwnReceiverRequest, returns: OwnReceiverList}
      DELETE /api/v1/findings/receivers/{name}: {id: remove_own_receiver, summary: Removes an own receiver, returns: OwnReceiverList}
      POST /api/v1/findings/receivers/{name}/test: {id: test_receiver, summary: Sends one receiver a test message, returns: ReceiverTest}
      POST /api/v1/findings/alerts: {id: post_alerts, summary: "Takes your own alerts from a webhook, and [explains them](alerts.md#explain-your-own-alerts) in the chat", body: AlertGroup, returns: AlertReceipt}
      GET /api/v1/findings/explanation: {id: explain_alert, summary: Explains one alert by its labels, query: ExplanationParameters, returns: AlertExplanation}
      GET /api/v1/releases: {id: list_releases, summary: "Lists releases with their [verdicts](findings.md#regressions)", query: FindingParameters, only: [service, version, limit], returns: ReleaseList}
    description: |
      ```sh
      curl "$FLAMELAKE/api/v1/findings?state=all&service=shop"
      curl "$FLAMELAKE/api/v1/releases?service=shop&version=2"
      ```

      A list of [findings](findings.md) first checks the services that began in the last hour for advice, if it is for one service or there are at most 20. The `POST` routes require the permission `write-settings`. They are for one tenant.
  - name: PromQL
    routes:
      GET /prometheus/api/v1/query: {summary: Evaluates an expression at one time, returns: application/json, errors: application/json, form: true,
        parameters: {"query, time, timeout, limit, lookback_delta": As in Prometheus}}
      GET /prometheus/api/v1/query_range: {summary: Evaluates an expression over a range, returns: application/json, errors: application/json, form: true,
        parameters: {"query, start, end, step, timeout, limit, lookback_delta": As in Prometheus}}
      GET /prometheus/api/v1/labels: {summary: Lists the names of labels, returns: application/json, errors: application/json, form: true,
        parameters: {"match[], start, end, limit": As in Prometheus}}
      GET /prometheus/api/v1/label/{name}/values: {summary: Lists the values of a label, returns: application/json, errors: application/json,
        parameters: {"match[], start, end, limit": As in Prometheus}}
      GET /prometheus/api/v1/series: {summary: Lists series, returns: application/json, errors: application/json, form: true,
        parameters: {"match[], start, end, limit": As in Prometheus}}
      GET /prometheus/api/v1/metadata: {summary: Describes the metrics, returns: application/json, errors: application/json}
      GET /prometheus/api/v1/format_query: {summary: Formats an expression, returns: application/json, errors: application/json, form: true,
        parameters: {query: As in Prometheus}}
      GET /prometheus/api/v1/query_exemplars: {summary: Returns an empty list, returns: application/json, errors: application/json, form: true}
      GET /prometheus/api/v1/rules /prometheus/api/v1/alerts: {summary: Returns an empty list, returns: application/json, errors: application/json}
      GET /prometheus/api/v1/status/buildinfo: {summary: Returns the version, returns: application/json, errors: application/json}
      GET /prometheus/federate: {summary: Returns the latest values for a scrape, returns: text/plain, errors: application/json,
        parameters: {"match[]": As in Prometheus}}
    description: |
      The routes below `/prometheus` are those of Prometheus, with its parameters, documents and errors. [PromQL](promql.md#routes) describes them.

      ```sh
      metric='flamelake_profile_value{profile_type="'$CPU'"}'
      curl "$FLAMELAKE/prometheus/api/v1/query" --data-urlencode "query=sum(rate($metric[5m]))"
      curl "$FLAMELAKE/prometheus/api/v1/query_range" --data-urlencode "query=sum(rate($metric[5m]))" -d start=$((now - 3600)) -d end=$now -d step=60
      curl "$FLAMELAKE/prometheus/api/v1/labels"
      curl "$FLAMELAKE/prometheus/api/v1/label/service_name/values"
      curl "$FLAMELAKE/prometheus/api/v1/series" --data-urlencode "match[]=$metric"
      curl "$FLAMELAKE/prometheus/api/v1/metadata"
      curl "$FLAMELAKE/prometheus/api/v1/format_query" --data-urlencode "query=sum(rate($metric[5m]))"
      curl "$FLAMELAKE/prometheus/api/v1/query_exemplars" --data-urlencode "query=$metric" -d start=$((now - 3600)) -d end=$now
      curl "$FLAMELAKE/prometheus/api/v1/rules"
      curl "$FLAMELAKE/prometheus/api/v1/alerts"
      curl "$FLAMELAKE/prometheus/api/v1/status/buildinfo"
      curl "$FLAMELAKE/prometheus/federate" --get --data-urlencode "match[]=$metric"
      ```
  - name: Single files
    routes:
      POST /adhocprofiles.v1.AdHocProfileService/Upload: {summary: Stores a file}
      POST /adhocprofiles.v1.AdHocProfileService/List: {summary: Lists the files}
      POST /adhocprofiles.v1.AdHocProfileService/Get: {summary: "Returns the flame graph of a file, with `notes` such as advice"}
      POST /adhocprofiles.v1.AdHocProfileService/Diff: {summary: Compares two files}
      POST /adhocprofiles.v1.AdHocProfileService/Delete: {summary: Deletes a file}
      GET /api/v1/files/{id}: {id: download_file, summary: Returns a file as it was uploaded, returns: application/octet-stream}
    description: |
      `adhocprofiles.v1.AdHocProfileService` stores files of any [format](ingest.md#formats) that belong to no service. See its [limits](formats/documents.md#ad-hoc-profiles).

      ```sh
      file='{"name": "cpu.pb.gz", "profile": "'$(base64 --wrap=0 cpu.pb.gz)'"}'
      id=$(curl -s "$FLAMELAKE/adhocprofiles.v1.AdHocProfileService/Upload" --json "$file" | grep -o '"id":"[^"]*"' | cut -d'"' -f4)
      curl "$FLAMELAKE/adhocprofiles.v1.AdHocProfileService/List" --json '{}'
      curl "$FLAMELAKE/adhocprofiles.v1.AdHocProfileService/Get" --json "{\"id\": \"$id\"}"
      curl "$FLAMELAKE/api/v1/files/$id" --output same-file.pb.gz
      curl "$FLAMELAKE/adhocprofiles.v1.AdHocProfileService/Diff" --json "{\"leftId\": \"$id\", \"rightId\": \"$id\"}"
      curl "$FLAMELAKE/adhocprofiles.v1.AdHocProfileService/Delete" --json "{\"id\": \"$id\"}"
      ```
  - name: Settings and recording rules
    routes:
      POST /settings.v1.SettingsService/Get: {summary: Lists the settings}
      POST /settings.v1.SettingsService/Set: {summary: Stores a setting}
      POST /settings.v1.SettingsService/Delete: {summary: Removes a setting}
      POST /settings.v1.RecordingRulesService/UpsertRecordingRule: {summary: Creates or changes a rule}
      POST /settings.v1.RecordingRulesService/ListRecordingRules: {summary: Lists the rules}
      POST /settings.v1.RecordingRulesService/GetRecordingRule: {summary: Returns a rule}
      POST /settings.v1.RecordingRulesService/DeleteRecordingRule: {summary: Removes a rule}
    description: |
      `settings.v1.SettingsService` stores texts by name, at most 256 of 64 KiB for each tenant ([format](formats/documents.md#settings)). The web UI shows the setting `banner` above every view.

      ```sh
      curl "$FLAMELAKE/settings.v1.SettingsService/Set" --json '{"setting": {"name": "colour", "value": "blue"}}'
      curl "$FLAMELAKE/settings.v1.SettingsService/Get" --json '{}'
      curl "$FLAMELAKE/settings.v1.SettingsService/Delete" --json '{"name": "colour"}'
      ```

      `settings.v1.RecordingRulesService` turns profiles into metrics of a Prometheus ([recording rules](recording-rules.md)). It exists only with
      `tenant-settings.recording-rules.enabled`.

      ```sh,norun
      curl "$FLAMELAKE/settings.v1.RecordingRulesService/UpsertRecordingRule" --json '{"metricName": "profiles_cpu",
        "matchers": ["{__profile_type__=\"'$CPU'\"}"], "groupBy": ["service_name"]}'
      curl "$FLAMELAKE/settings.v1.RecordingRulesService/ListRecordingRules" --json '{}'
      curl "$FLAMELAKE/settings.v1.RecordingRulesService/GetRecordingRule" --json '{"id": "01J…"}'
      curl "$FLAMELAKE/settings.v1.RecordingRulesService/DeleteRecordingRule" --json '{"id": "01J…"}'
      ```
  - name: Symbols of native programs
    routes:
      POST /debuginfo.v1alpha1.DebuginfoService/ShouldInitiateUpload: {summary: Returns whether a binary needs to be uploaded}
      POST /debuginfo.v1alpha1.DebuginfoService/Upload/{gnu_build_id}: {id: upload_debuginfo, summary: Receives the bytes of a binary, body: application/octet-stream}
      HEAD /debuginfo.v1alpha1.DebuginfoService/Upload/{gnu_build_id}: {id: get_debuginfo_progress, summary: Returns how many bytes of an upload have arrived}
      POST /debuginfo.v1alpha1.DebuginfoService/UploadFinished: {summary: Converts an uploaded binary to a symbol table}
      POST /debuginfo.v1alpha1.DebuginfoService/ListDebuginfo: {summary: Lists the binaries}
      POST /debuginfo.v1alpha1.DebuginfoService/DeleteDebuginfo: {summary: Removes a binary}
    description: |
      `debuginfo.v1alpha1.DebuginfoService` receives binaries, so that addresses get names. Use [`flamelake debuginfo upload`](native.md), which sends these requests:

      ```sh
      build_id=$(readelf --notes build/shop | grep -o 'Build ID: .*' | cut -d' ' -f3)
      curl "$FLAMELAKE/debuginfo.v1alpha1.DebuginfoService/ShouldInitiateUpload" --json '{"file": {"gnuBuildId": "'$build_id'", "name": "shop"}}'
      curl "$FLAMELAKE/debuginfo.v1alpha1.DebuginfoService/Upload/$build_id" --data-binary @build/shop
      curl "$FLAMELAKE/debuginfo.v1alpha1.DebuginfoService/UploadFinished" --json '{"gnuBuildId": "'$build_id'"}'
      curl "$FLAMELAKE/debuginfo.v1alpha1.DebuginfoService/ListDebuginfo" --json '{}'
      curl "$FLAMELAKE/debuginfo.v1alpha1.DebuginfoService/DeleteDebuginfo" --json '{"gnuBuildId": "'$build_id'"}'
      ```

      An interrupted upload [can be continued](formats/debuginfo.md#objects).
  - name: Source code
    routes:
      POST /vcs.v1.VCSService/GithubApp: {summary: Names the GitHub app}
      POST /vcs.v1.VCSService/GithubLogin: {summary: Begins a session}
      POST /vcs.v1.VCSService/GithubRefresh: {summary: Renews a session}
      POST /vcs.v1.VCSService/GetFile: {summary: Returns a source file}
      POST /vcs.v1.VCSService/GetCommit: {summary: Returns a commit}
      POST /vcs.v1.VCSService/GetCommits: {summary: Returns several commits}
    description: |
      `vcs.v1.VCSService` reads files and commits from GitHub. [Source code](vcs.md#methods) lists its methods.

      ```sh,norun
      curl "$FLAMELAKE/vcs.v1.VCSService/GithubApp" --json '{}'
      ```
  - name: Deleting data
    routes:
      POST /api/v1/delete: {id: create_delete, summary: Starts a delete, body: DeleteBody, status: [200, 202], returns: DeleteStatus}
      GET /api/v1/delete: {id: list_deletes, summary: Lists deletes, returns: DeleteList}
      GET /api/v1/delete/{id}: {id: get_delete, summary: Returns a delete, returns: DeleteStatus}
    description: |
      `POST /api/v1/delete` deletes rows of one tenant. It is for operators, and for tokens with the permission `delete`. In a cluster, send it to a compactor.

      ```sh
      curl "$FLAMELAKE/api/v1/delete" --json "{\"selector\": \"{service_name=\\\"old\\\"}\", $range}"
      curl "$FLAMELAKE/api/v1/delete"
      ```

      The status is 200 if rows that are pushed from now on stay, and 202 if an ingester has not answered yet.

      See also the [states of a delete](runbooks/delete.md#states-of-a-delete), and [which rows are deleted](design/deletes.md#which-rows).
  - name: Tenants, tokens and usage
    routes:
      GET /api/v1/admin/tenants: {id: list_tenants, summary: Lists all tenants, returns: TenantList}
      GET /api/v1/admin/tenants/{tenant}: {id: get_tenant, summary: Returns a tenant with its limits, returns: Tenant}
      PUT /api/v1/admin/tenants/{tenant}: {id: put_tenant, summary: "Creates a tenant, or replaces its `title`, its `plan` and all its `limits`", query: PutParameters, body: TenantPatch, returns: Tenant}
      PATCH /api/v1/admin/tenants/{tenant}: {id: patch_tenant, summary: "Changes a tenant's `title`, its `plan` or some `limits`", body: TenantPatch, returns: Tenant}
      DELETE /api/v1/admin/tenants/{tenant}: {id: remove_tenant, summary: Removes a tenant, query: AdminParameters, only: [grace], returns: Tenant}
      POST /api/v1/admin/tenants/{tenant}/suspend: {id: suspend_tenant, summary: Refuses a tenant's pushes and queries, returns: Tenant}
      POST /api/v1/admin/tenants/{tenant}/resume: {id: resume_tenant, summary: "Undoes a removal, or else ends a suspension", returns: Tenant}
      POST /api/v1/admin/tenants/{tenant}/recount: {id: recount_tenant, summary: Counts a tenant's profiles and bytes in the blocks, returns: application/json}
      GET /api/v1/admin/plans: {id: list_plans, summary: Lists the plans, returns: PlanList}
      PUT /api/v1/admin/plans/{plan}: {id: put_plan, summary: "Creates a plan, or replaces all its `limits`", query: PutParameters, body: PlanPatch, returns: Plan}
      PATCH /api/v1/admin/plans/{plan}: {id: patch_plan, summary: "Changes some `limits` of a plan, and so of all its tenants", body: PlanPatch, returns: Plan}
      DELETE /api/v1/admin/plans/{plan}: {id: remove_plan, summary: "Removes a plan that no tenant has, and lists the others", returns: PlanList}
      GET /api/v1/admin/tokens: {id: list_tokens, summary: Lists tokens, query: AdminParameters, only: [tenant], returns: TokenList}
      PUT /api/v1/admin/tokens/{name}: {id: create_token, summary: "Creates a token. For the same token again, it replaces the expiry", query: PutParameters, body: TokenRequest, returns: CreatedToken}
      DELETE /api/v1/admin/tokens/{name}: {id: revoke_token, summary: Revokes a token, query: RevokeParameters, returns: Token}
      GET /api/v1/admin/usage: {id: get_usage, summary: "Returns the usage of all tenants, in at most 400,000 rows", query: AdminParameters, only: [month, by, tenant], returns: UsageReport}
      POST /api/v1/admin/usage/close: {id: close_month, summary: "Closes a month. Repeat it until the response has `closed_at_ms`", query: AdminParameters, only: [month], returns: MonthClosing}
      GET /api/v1/usage: {id: get_own_usage, summary: Returns a tenant's own usage and limits, query: AdminParameters, only: [month, by], returns: UsageReport}
      GET /api/v1/admin/refused: {id: list_refused_senders, summary: Lists refused senders, returns: SenderList}
      GET /api/v1/admin/queries: {id: list_queries, summary: "Lists the running and the recently slow [queries](operations/queries.md)", query: QueryListParameters, returns: QueryList}
      POST /api/v1/admin/queries/{id}/cancel: {id: cancel_query, summary: "Cancels a query, and returns it as it was before", returns: ListedQuery}
      GET /api/v1/admin/members: {id: list_members, summary: Lists the members with their versions and health, returns: RingReport}
      GET /api/v1/admin/changes: {id: list_changes, summary: Lists the last 50 changes, query: AdminParameters, only: [before, tenant], returns: ChangeList}
      POST /api/v1/admin/repair: {id: repair_directory, summary: "[Repairs](runbooks/storage.md#flamelakedirectoryunreadable) the list of tenants and tokens", returns: Repair}
    description: |
      The routes below `/api/v1/admin` are for operators, but the permission `admin` for some tenants is enough for their tokens, usage and changes. [Tenants and limits](operations/tenants.md) explains them.

      ```sh
      curl "$FLAMELAKE/api/v1/admin/tenants"
      curl "$FLAMELAKE/api/v1/usage?by=service"
      ```
  - name: The server
    routes:
      GET /ready: {summary: "Returns 200, or 503 with what is missing", returns: text/plain, errors: text/plain}
      GET /healthz: {summary: Returns 200 while the process runs, returns: text/plain}
      GET /metrics: {summary: "Returns [metrics](metrics.md). Only [operators](security.md#metrics) see the names of all tenants", returns: text/plain}
      GET /api/v1/status/buildinfo: {id: get_build_info, summary: Returns the version, returns: status.v1.GetBuildInfoResponse}
      GET /api/v1/openapi.json: {id: get_openapi, summary: Returns the description of all routes, returns: application/json}
      GET /api/v1/tenant_limits: {id: get_tenant_limits, summary: "Returns the tenant's limits", returns: LimitValues}
      POST /mcp: {summary: "Answers a [coding assistant](mcp.md)", body: application/json, returns: application/json}
      POST /version.v1.Version/Version: {summary: "Returns the [version of the API](compatibility/wire.md#version-and-feature-flags)"}
      POST /capabilities.v1.FeatureFlagsService/GetFeatureFlags: {summary: Returns the feature flags}
      POST /status.v1.StatusService/GetBuildInfo: {summary: Returns the version}
    description: |
      Only limits need a tenant. gRPC clients also get `grpc.health.v1` and reflection.

      ```sh
      curl "$FLAMELAKE/ready"
      curl "$FLAMELAKE/healthz"
      curl -s "$FLAMELAKE/metrics" | grep flamelake_build_info
      curl "$FLAMELAKE/api/v1/status/buildinfo"
      curl "$FLAMELAKE/api/v1/tenant_limits"
      curl "$FLAMELAKE/version.v1.Version/Version" --json '{}'
      curl "$FLAMELAKE/capabilities.v1.FeatureFlagsService/GetFeatureFlags" --json '{}'
      curl "$FLAMELAKE/status.v1.StatusService/GetBuildInfo" --json '{}'
      curl "$FLAMELAKE/grpc.health.v1.Health/Check" --json '{}'
      ```
  - name: Configuration and profiles of the server
    routes:
      GET /config: {summary: "Returns the configuration, without secrets", returns: text/yaml,
        parameters: {mode: "`diff` or `defaults`"}}
      GET /api/v1/status/config: {summary: "Returns the configuration, without secrets", returns: text/yaml}
      GET /api/v1/status/config/diff: {summary: Returns what differs from the defaults, returns: text/yaml}
      GET /api/v1/status/config/default: {summary: Returns the defaults, returns: text/yaml}
      POST /status.v1.StatusService/GetConfig: {summary: "Returns the configuration, without secrets"}
      POST /status.v1.StatusService/GetDiffConfig: {summary: Returns what differs from the defaults}
      POST /status.v1.StatusService/GetDefaultConfig: {summary: Returns the defaults}
      GET /compactor/status: {id: get_compactor_status, summary: "Lists running merges, when rounds last succeeded, and blocks that cannot be merged", returns: CompactorStatus}
      GET /debug/pprof/: {summary: "Lists the [profiles of the server](operations/monitoring.md#profiles-of-the-server)", returns: text/plain}
      GET /debug/pprof/profile: {summary: "Returns the server's CPU profile, as gzip-compressed pprof", returns: application/octet-stream,
        parameters: {seconds: The duration of the profile}}
      GET /debug/pprof/heap: {summary: Returns the server's heap profile, returns: application/octet-stream}
      POST /ingester/flush: {id: flush, summary: Writes the rows in memory into blocks, status: [204],
        parameters: {tenant: Flush only this tenant}}
    description: |
      These routes are for operators and need no tenant.

      ```sh
      curl "$FLAMELAKE/config"
      curl "$FLAMELAKE/api/v1/status/config/diff"
      curl "$FLAMELAKE/api/v1/status/config/default"
      curl "$FLAMELAKE/compactor/status"
      curl "$FLAMELAKE/debug/pprof/profile?seconds=1" --output own-cpu.pb.gz
      curl -X POST "$FLAMELAKE/ingester/flush"
      ```
  - name: Members of the cluster
    routes:
      GET /ring: {id: get_ring, summary: Lists the members, returns: RingReport text/html,
        parameters: {format: "`json` or `html`. By default, the header `Accept` decides"}}
      POST /ring/forget: {id: forget_member, summary: Removes a member, body: ForgetForm, status: [200, 202], returns: text/plain, errors: text/plain}
    description: |
      `/ring` shows the members, as a page or as JSON. `POST /ring/forget` removes a dead member.

      | Status | Meaning |
      |---|---|
      | 200 | the member had no log and is removed |
      | 202 | another ingester recovers its log first |
      | 409 | the member is alive, or its log is on its own disk. `accept_loss=true` removes it and gives up the profiles that are only there ([a lost volume](runbooks/members.md#a-volume-is-lost)) |

      ```sh
      curl "$FLAMELAKE/ring" -H 'Accept: application/json'
      ```

      ```sh,norun
      curl "$FLAMELAKE/ring/forget" -d id=ingester-0
      ```
  - name: Ingesters
    routes:
      POST /ingester/prepare-instance-ring-downscale: {id: prepare_downscale, summary: "Stops new pushes, but not queries. A single process then returns `unavailable`", returns: DownscaleStatus}
      GET /ingester/prepare-instance-ring-downscale: {id: get_downscale, summary: Returns since when pushes are stopped, returns: DownscaleStatus}
      DELETE /ingester/prepare-instance-ring-downscale: {id: cancel_downscale, summary: Accepts pushes again, returns: DownscaleStatus}
      POST /ingester/prepare-shutdown: {id: prepare_shutdown, summary: Lets the next SIGTERM write everything into blocks and leave the ring, status: [204]}
      GET /ingester/prepare-shutdown: {id: get_shutdown, summary: Returns whether a shutdown is prepared, returns: ShutdownStatus}
      DELETE /ingester/prepare-shutdown: {id: cancel_shutdown, summary: Cancels a prepared shutdown, status: [204]}
      POST /ingester/shutdown: {id: shut_down, summary: "Refuses pushes, writes everything into blocks, and leaves the ring. It returns 204 when done. The process is then not ready, but answers queries until it is stopped", status: [204]}
    description: |
      These routes prepare an ingester for being removed ([procedure](operations/cluster.md)). They are for operators and need no tenant.

      ```sh
      curl -X POST "$FLAMELAKE/ingester/prepare-instance-ring-downscale"
      curl "$FLAMELAKE/ingester/prepare-instance-ring-downscale"
      curl -X DELETE "$FLAMELAKE/ingester/prepare-instance-ring-downscale"
      curl -X POST "$FLAMELAKE/ingester/prepare-shutdown"
      curl "$FLAMELAKE/ingester/prepare-shutdown"
      curl -X DELETE "$FLAMELAKE/ingester/prepare-shutdown"
      curl -X POST "$FLAMELAKE/ingester/shutdown"
      ```
  - name: Datadog
    routes:
      POST /profiling/v1/input: {summary: Stores profiles, body: multipart/form-data}
      GET /info: {summary: Lists the routes for profiles and traces, returns: application/json}
      POST /v0.4/traces /v0.5/traces /v1.0/traces /v0.6/stats /debugger/v1/diagnostics /v0.7/config /telemetry/proxy/api/v2/apmtelemetry: {summary: Accepts and drops the request}
    description: |
      These routes are for [Datadog's libraries](agents.md#datadog). Only the first needs a token.
  - name: Web UI and sign-in
    routes:
      GET / /explore /comparison /comparison-diff: {summary: Returns the web UI, returns: text/html}
      GET /ui /ui/{rest}: {summary: Redirects to the web UI, status: [3XX]}
      GET /admin: {summary: Returns the pages for operators, returns: text/html}
      GET /admin/: {id: redirect_to_admin, summary: Redirects to the pages for operators, status: [3XX]}
      GET /icon.svg: {summary: Returns the icon, returns: image/svg+xml}
      GET /assets/{name}: {summary: Returns a script or style}
      GET /auth/login: {summary: Redirects to the provider, status: [3XX]}
      GET /auth/callback: {summary: Receives the provider's answer, status: [3XX]}
      POST /auth/token: {id: create_session, summary: "Gives `flamelake login` its session", body: SessionRequest, returns: Session}
      POST /auth/logout: {summary: Ends a session}
    description: |
      The [web UI](web.md) and [single sign-on](sign-on.md) need no tenant.
