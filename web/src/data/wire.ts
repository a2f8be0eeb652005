// The types of the HTTP API. `make docs` generates this file from the Rust types and proto/.

export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        ActiveCount: {
            /** Format: uint */
            active: number;
            /**
             * Format: uint
             * @description The tenant's limit for `active`, which counts either its active services or its active series. 0 means no limit, in which case the server stops counting at 2,000,000.
             */
            limit: number;
        };
        /** @description An entry in the history of changes to tenants and tokens. If the stored entry is damaged, only `version` is set, and `action` describes the damage. */
        AdminChange: {
            action: string;
            /** Format: int64 */
            at_ms?: number | null;
            by?: string | null;
            /** Format: uint64 */
            version: number;
        };
        AdminParameters: {
            /**
             * Format: uint64
             * @description Lists only older entries in the history of changes to tenants and tokens: those whose `version` is below this number.
             */
            before?: number | null;
            /** @description How usage is grouped: `day`, `service`, or both separated by a comma. With `tenant` in this list, each tenant of a pattern has its own rows. */
            by?: string;
            /** @description How long the removal of a tenant can still be undone, counted from now. Default: `7d`. If a removal is already pending, its deadline stays the same when you omit this parameter or repeat its value. */
            grace?: string | null;
            /** @description The month of the usage report: `2026-12`, `this` or `last`. */
            month?: string;
            /** @description Limits the result to this tenant. For usage, it can also be a pattern, whose tenants are added up. */
            tenant?: string | null;
        };
        /** @description The response of `/api/v1/findings/explanation`: what has changed in the service that an alert is about. */
        AlertExplanation: {
            /** @description The id of the finding that has begun or grown with the alert. It can be empty. */
            finding: string;
            /** @description The changes of the service. */
            ranking?: components["schemas"]["ChangeRanking"] | null;
            /** @description The service. Empty if the labels fit none. */
            service: string;
            /** @description The tenant of the service. It is set only if the request is for several tenants, or for a pattern. */
            tenant?: string;
            /** @description The first change as plain text, or why the ranking is empty. */
            text: string;
        };
        /** @description What the webhooks of Alertmanager and Grafana post. Other fields are ignored. */
        AlertGroup: {
            /** @description The alerts that fire, or have just ended. */
            alerts: components["schemas"]["PostedAlert"][];
        };
        /** @description What became of the posted alerts. */
        AlertReceipt: {
            /**
             * Format: uint
             * @description The number of alerts that will be answered.
             */
            accepted: number;
            /**
             * Format: uint
             * @description The number of alerts that repeat a known firing, or have its name and service.
             */
            known: number;
            /**
             * Format: uint
             * @description The number of alerts beyond the limit of a storm. They are answered if they are posted again later.
             */
            left_out: number;
            /**
             * Format: uint
             * @description The number of alerts that have ended, are older than a day, are Flamelake's own, or are about no checked service.
             */
            passed_over: number;
        };
        /** @description The cost of one part of the selected profiles, such as a function, a package or a source line. */
        Amount: {
            /**
             * Format: double
             * @description The amount in the currency of the prices, not rounded. A saving is negative.
             */
            cost_per_year?: number;
            /** @description The amount with two significant digits: `$740`. */
            cost_per_year_text?: string;
            /**
             * Format: double
             * @description `value` divided by the value of the total.
             */
            share: number;
            /**
             * Format: int64
             * @description The exact sum of the sample values, as they are stored in the profiles.
             */
            sum: number;
            /** @description `value` formatted for display. */
            text: string;
            /**
             * Format: double
             * @description The rate, average or sum. Its unit is the `value_unit` of the response's `total`.
             */
            value: number;
        };
        /** @description The cost of the addresses without names in one program or library. */
        BinaryRow: {
            /** @description The file name of the program or library. */
            binary: string;
            /** @description The command that uploads the binary's debug information. It is meant for a POSIX shell in the folder of the file. */
            command: string;
            /** @description Whether the binary is an interpreter or a system library. Its names then come from the distribution's debuginfod server, which the key `symbolizer.debuginfod-urls` names. */
            is_from_distribution: boolean;
            /** @description The sum of the self costs of the binary's addresses that have no function name. */
            self: components["schemas"]["Amount"];
        };
        /** @description Functions and the calls between them. */
        CallGraph: {
            /** @description The calls between the functions that are shown. */
            calls: components["schemas"]["CallGraphCall"][];
            /** @description The functions that are shown, the most telling first. */
            functions: components["schemas"]["CallGraphFunction"][];
            /**
             * Format: uint
             * @description The number of functions before any were left out.
             */
            functions_found: number;
            /**
             * Format: double
             * @description The cost of all stacks. All costs are in the unit of the response.
             */
            total: number;
        };
        /** @description An arrow of a call graph. */
        CallGraphCall: {
            /**
             * Format: uint
             * @description The index of the called function in `functions`.
             */
            callee: number;
            /**
             * Format: uint
             * @description The index of the calling function in `functions`.
             */
            caller: number;
            /** @description Whether the call leads through functions that are not shown, in at least one stack. */
            indirect: boolean;
            /**
             * Format: double
             * @description The cost of the stacks that contain this call. A stack that repeats the call counts once.
             */
            value: number;
        };
        /** @description A box of a call graph. Its costs include the stacks of functions that are not shown. */
        CallGraphFunction: {
            /** @description The name of the function. */
            function: string;
            /**
             * Format: double
             * @description The cost of the function itself.
             */
            self: number;
            /**
             * Format: double
             * @description The cost including callees. A stack that contains the function several times counts once.
             */
            total: number;
        };
        /** @description One line in a tree of callers or callees. */
        CallRow: {
            /**
             * Format: uint
             * @description The distance from the requested function, which has depth 0.
             */
            depth: number;
            /** @description The name of the function. */
            function: string;
            /** @description If true, the row is not a function. It is the sum of the rows below the same parent that were left out because of the row limit. */
            other?: boolean;
            /** @description In a list of callees, the self cost of this row's function. In a list of callers, the self cost of the requested function when it is called through this path. */
            self: components["schemas"]["Amount"];
            /** @description The cost of all stacks that take this path. */
            total: components["schemas"]["Amount"];
        };
        /** @description A function in the service's own code, as opposed to libraries, that causes wasted CPU time. */
        Caller: {
            /** @description The name of the function. */
            function: string;
            /**
             * Format: double
             * @description The function's share of the waste, from 0 to 1.
             */
            share: number;
        };
        /** @description The numbers of services, series and label values that tenants are currently pushing. */
        Cardinality: {
            /**
             * Format: uint
             * @description The number of distributors that did not respond. Their counts are missing from the result.
             */
            distributors_missing?: number;
            /**
             * Format: uint
             * @description The number of series whose profiles have no samples, such as those of idle processes.
             */
            empty_series: number;
            /** @description Up to 256 label names, those with the most values first. */
            labels: components["schemas"]["LabelCount"][];
            series: components["schemas"]["ActiveCount"];
            services: components["schemas"]["ActiveCount"];
            /**
             * Format: uint
             * @description The number of active series that have a per-thread or similar label, such as `thread.id`. The count in `series` ignores such labels.
             */
            thread_series: number;
        };
        /** @description An upper bound on how much the cost may have grown, given the noise in the profiles. All values are fractions of the baseline's total cost. */
        Ceiling: {
            /**
             * Format: double
             * @description The measured change in cost, to which the margin of error is added to get `high`. If the load is known to be the same, this is the change of the total cost. Otherwise it is the change of the function whose confidence interval reaches highest.
             */
            change: number;
            /**
             * Format: double
             * @description The upper end of the confidence interval of `change`, at the confidence level of the comparison.
             */
            high: number;
            /**
             * Format: double
             * @description The part of the uncertainty `high - change` that would remain even with many more profiles.
             */
            lasting: number;
        };
        /** @description A function whose cost changed, after correcting for more or fewer requests. A share is the function's cost divided by the total cost of the baseline or of the candidate. */
        Change: {
            /**
             * Format: double
             * @description The function's share of the baseline's total.
             */
            baseline: number;
            /**
             * Format: double
             * @description The function's share of the candidate's total.
             */
            candidate: number;
            /**
             * Format: double
             * @description The change of the function's share: `candidate` minus `baseline`.
             */
            change: number;
            /**
             * Format: double
             * @description Upper bound of the confidence interval of `change`.
             */
            change_high: number;
            /**
             * Format: double
             * @description Lower bound of the confidence interval of `change`. The interval holds for this function alone, and is not widened for testing many functions at once.
             */
            change_low: number;
            /** @description Name of the function. */
            function: string;
            /**
             * Format: double
             * @description The p-value of the change in `same_work`: the probability that chance alone causes a change at least this large.
             */
            p: number;
            /**
             * Format: double
             * @description `p`, corrected for the number of functions tested.
             */
            p_adjusted: number;
            /**
             * Format: double
             * @description `change` as a fraction of `baseline`, or `null` if `baseline` is 0.
             */
            relative: number | null;
            /** @description The change of the function's cost after correcting for more or fewer requests. The statistical test applies to this change. */
            same_work: components["schemas"]["SameWork"];
        };
        ChangeList: {
            /** @description The changes, newest first. */
            changes: components["schemas"]["AdminChange"][];
            /**
             * Format: uint64
             * @description If older changes may exist, the value of `before` that lists them. A page of one tenant's changes can be empty and still have it.
             */
            next_before?: number | null;
        };
        /** @description The response of `/api/v1/overview/changes`. */
        ChangeRanking: {
            /** @description Up to three changes, the most telling first. */
            changes: components["schemas"]["RankedChange"][];
            /** @description The display names of the kinds of measurement that were compared. Without changes, nothing has changed in these. */
            compared: string[];
            /** @description The display names of the kinds of measurement that could not be compared. */
            not_compared: string[];
            /** @description Caveats, such as a query that has failed. */
            notes: components["schemas"]["Note"][];
            /** @description The value of `service_name`. */
            service: string;
            /**
             * Format: int64
             * @description When the trouble was noticed, as by an alert. The baseline is the hour before it.
             */
            since_ms: number;
            /** @description A few sentences of plain text that say what was compared, and what the profiles do not show. */
            summary?: string;
            /** @description What the service's profiles do not show. */
            unseen: components["schemas"]["Topic"][];
            /**
             * Format: int64
             * @description The end of the last minute or two, which were compared with the baseline.
             */
            until_ms: number;
        };
        /** @description What the server has checked so far. It shows whether an empty list of findings means "no problems" or "not checked yet". */
        Checked: {
            /** @description Whether the background checks for findings are enabled for the tenant. */
            enabled: boolean;
            /**
             * Format: uint
             * @description Number of services that have enough profiles to show a leak, and that were checked for leaks.
             */
            leaks_checked: number;
            /**
             * Format: uint
             * @description Number of services in `leaks_checked` whose profiles cover so little time that only a fast-growing leak would be detected.
             */
            leaks_only_steep: number;
            /**
             * Format: int64
             * @description When all services in `leaks_too_early` will have enough profiles.
             */
            leaks_ready_ms: number | null;
            /**
             * Format: uint
             * @description Number of services that have too few hours of profiles to show a leak.
             */
            leaks_too_early: number;
            /**
             * Format: int64
             * @description When the server last restarted, or refused pushes for a limit of the tenant. Earlier gaps in profiles are not incidents.
             */
            listening_since_ms?: number | null;
            /** @description One sentence that says how recent each check is. Empty before the first check. */
            recency: string;
            /**
             * Format: uint
             * @description Number of releases of the last seven days that passed or failed.
             */
            releases_judged: number;
            /**
             * Format: uint
             * @description Number of releases of the last seven days that could not be judged.
             */
            releases_not_judged: number;
            /**
             * Format: int64
             * @description When all releases in `releases_too_early` will have run for long enough.
             */
            releases_ready_ms: number | null;
            /**
             * Format: uint
             * @description Number of releases whose verdict is pending, because they have not yet run for long enough.
             */
            releases_too_early: number;
            /**
             * Format: uint
             * @description Number of services that the server checks for findings in the background.
             */
            services: number;
            /**
             * Format: uint
             * @description Number of services that are checked for incidents every minute. It is 0 before the first check, and in an idle tenant.
             */
            services_for_incidents: number;
            /**
             * Format: uint
             * @description Number of services in `services_for_incidents` whose last check failed.
             */
            services_for_incidents_failed: number;
            /**
             * Format: uint
             * @description Number of services that are checked in the background and have profiles of memory in use or of goroutines.
             */
            services_with_memory: number;
            /**
             * Format: uint
             * @description Number of services that are checked in the background and have a version label.
             */
            services_with_versions: number;
            /** @description The other fields, except `until_ms`, summarised in a few sentences. */
            summary: string;
            /** @description The times that `summary` and `recency` have in UTC, each as its text and in Unix milliseconds. A client can show them in another time zone. */
            summary_times?: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The end of the newest profiles that were checked for regressions and leaks, or `null` before the first such check.
             */
            until_ms: number | null;
        };
        /** @description The current status of a compactor. */
        CompactorStatus: {
            /**
             * Format: int64
             * @description When the last round of retention and clean-up ended, in the same format as `last_merge_round_ms`.
             */
            last_cleanup_round_ms: number;
            /**
             * Format: int64
             * @description When the compactor last finished a round of merges without any failure, in Unix milliseconds. The time is rounded down to whole seconds. It is 0 before the first such round.
             */
            last_merge_round_ms: number;
            merges: components["schemas"]["MergeStatus"][];
            set_aside: components["schemas"]["ExcludedBlock"][];
        };
        CompareRequest: {
            /** @description Whether the response also lists all functions, including those without a statistically significant change. */
            all_functions?: boolean;
            baseline: components["schemas"]["SideRequest"];
            by?: components["schemas"]["FunctionValue"];
            candidate: components["schemas"]["SideRequest"];
            /**
             * Format: double
             * @description The confidence level of the statistical test. With 0.95, the probability of reporting any change that is only noise is 5 %.
             */
            confidence?: number | null;
            /**
             * Format: uint
             * @description Maximum number of rows in each list: at most 1,000, or 100,000 with `all_functions`.
             */
            limit?: number | null;
            /**
             * Format: double
             * @description The smallest change to report, as a fraction of the baseline's total.
             */
            min_change?: number | null;
            /** @description A profile type ID, or the short name of a kind of profile, such as `memory`. */
            profile_type: string;
            /** @description Whether the baseline and the candidate handled the same load, as in a benchmark. If true, costs are compared directly, without adjusting for a difference in load. */
            same_load?: boolean;
            /** @description The stack filter to apply to both the baseline and the candidate. */
            stacks?: string;
        };
        /** @description The result of comparing the profiles before a change (the baseline) with those after it (the candidate). In field names, *work* means the number of requests or jobs that were handled.  Changes are fractions, and they multiply. For example, 20 % more requests (`work_change` 0.2) that each cost 10 % more (`same_work_change` 0.1) give a `total_change` of 0.32. */
        Comparison: {
            /** @description The profiles before the change. */
            baseline: components["schemas"]["Side"];
            /** @description Which cost of each function was compared: its self cost (`self`), or its cost including callees (`total`). */
            by: components["schemas"]["FunctionValue"];
            /** @description The profiles after the change. */
            candidate: components["schemas"]["Side"];
            /** @description An upper bound on the growth that the noise could hide. `null` if there are too few profiles for a test. */
            ceiling: components["schemas"]["Ceiling"] | null;
            /** @description The functions with a statistically significant change, truncated to the limit. The largest change comes first, after correcting for more or fewer requests. */
            changed: components["schemas"]["Change"][];
            /**
             * Format: uint
             * @description Number of functions that changed, before truncation.
             */
            changed_count: number;
            /**
             * Format: double
             * @description The confidence level. With 0.95, the chance of reporting any unchanged function as changed is at most 5 %.
             */
            confidence: number;
            /**
             * Format: double
             * @description How much of `same_work_change` is confirmed: the part that comes from functions whose change is statistically significant.
             */
            confirmed_change: number | null;
            /** @description The kind of request whose cost grew most, if it is unclear whether its code became slower or there were more such requests. */
            doubt: components["schemas"]["Doubt"] | null;
            /** @description The functions that cost more but do not count as regressions, each with the reason. They cannot fail a CI check. */
            excused: components["schemas"]["Excused"][];
            /**
             * Format: double
             * @description The fraction of the cost that the query's stack filter has removed, in the baseline or in the candidate, whichever is larger.
             */
            filtered_out: number;
            /** @description If requested, all functions, largest difference first, truncated to the limit. */
            functions: components["schemas"]["FunctionShares"][];
            /** @description The main result in one sentence with at most one figure. It contains names from the profiles. */
            headline: string;
            /**
             * Format: uint
             * @description Number of functions that were skipped because they cost too little.
             */
            left_out: number;
            /** @description Caveats that help to interpret the result. */
            notes: components["schemas"]["Note"][];
            /** @description Whether the costs in this result are averages per process, instead of sums over all processes. */
            per_process: boolean;
            /** @description Whether the costs in this result are average sums per profile, instead of rates per second. */
            per_profile: boolean;
            /** @description The functions whose growth counts as a regression, and so can fail a CI check. The function that explains the most comes first. If there were too few profiles for a test, their growth may be chance. */
            regressions: components["schemas"]["Grown"][];
            /** @description The pass or fail verdict on the candidate, if there is one. A regression gives `fail`. Outside a check of a release, that verdict is omitted if the first grown function in `changed` already describes the regression completely. `pass` requires two versions of a service, and enough older profiles to know how the service normally varies. If a regression is then neither proven nor ruled out, the verdict is `not_judged`, and names the function in doubt. */
            release?: components["schemas"]["ReleaseJudgement"] | null;
            /** @description Whether the baseline and the candidate are known to have had the same load, as in a benchmark. */
            same_load: boolean;
            /**
             * Format: double
             * @description The relative change of the total cost that remains after correcting for more or fewer requests.
             */
            same_work_change: number | null;
            /** @description The result in a few sentences. It contains names from the profiles. */
            summary: string;
            /** @description The largest growth that is not a proven regression, if it is worth mentioning. */
            suspicion: components["schemas"]["Suspicion"] | null;
            /**
             * Format: uint
             * @description Number of functions that were tested.
             */
            tested: number;
            /**
             * Format: double
             * @description The relative change of the total cost. `null` if the baseline or the candidate has no profiles, or if the baseline has no cost. `work_change` and `same_work_change` are then `null` too.
             */
            total_change: number | null;
            /** @description Whether the change of the total cost is statistically significant. That is tested only if `same_load` is set. */
            total_changed: boolean;
            /** @description The few largest differences that are not statistically significant, such as those caused by one unusual process or a burst. */
            uncertain: components["schemas"]["Change"][];
            /** @description The functions that could not be tested, largest difference first, truncated to the limit. */
            unjudged: components["schemas"]["UntestedFunction"][];
            /**
             * Format: uint
             * @description Number of functions that could not be tested, before truncation.
             */
            unjudged_count: number;
            /** @description The unit of the costs in this result (the fields `value` and `amount`), such as `cores`. */
            value_unit: string;
            /** @description The estimated change in the number of requests or jobs, with its confidence interval. `null` if the profiles do not support an estimate, or if `same_load` is set. */
            work: components["schemas"]["WorkChange"] | null;
            /**
             * Format: double
             * @description The relative change of the total cost that is explained by more, fewer or different requests. It is derived from the estimate in the field `work`. If that estimate is missing or too uncertain, this field and `same_work_change` are `null`.
             */
            work_change: number | null;
        };
        /** @description The ingestion totals of one service. */
        Cost: {
            /**
             * Format: uint64
             * @description Uncompressed bytes, including labels.
             */
            bytes: number;
            /**
             * Format: double
             * @description Decoding time, summed over all threads.
             */
            decode_seconds: number;
            /**
             * Format: uint64
             * @description Profiles that ingesters have stored.
             */
            profiles: number;
            /**
             * Format: uint64
             * @description Samples after normalisation.
             */
            samples: number;
            service_name: string;
        };
        CostList: {
            /**
             * Format: uint
             * @description The number of distributors that did not respond. Their counts are missing from the list.
             */
            distributors_missing?: number;
            /** @description The ingestion totals of each service, sorted by bytes with the largest first. Services beyond the first 10,000 are added up under the name `other`. */
            services: components["schemas"]["Cost"][];
        };
        /**
         * @description Whose cost a pair of figures is. `per_pod`: The cost in one affected pod. `all_pods`: The sum of all pods.
         * @enum {string}
         */
        CostScope: "per_pod" | "all_pods";
        CreatedToken: {
            /** Format: int64 */
            created_at_ms?: number;
            /** @description Who created the token. It is absent for tokens in the file, and for those from before release 0.9.0. */
            created_by?: string;
            /** Format: int64 */
            expires_at_ms?: number | null;
            name: string;
            /** Format: int64 */
            revoked_at_ms?: number | null;
            rights: string[];
            /** @description Where the token is defined: `api` or `file`. */
            source: string;
            /** @description `valid`, `expired` or `revoked`. */
            state: string;
            tenants: string[];
            /** @description The secret, if this request has generated it. It is never shown again. */
            token: string | null;
        };
        /** @description The body of a delete request. Unknown fields are rejected, because ignoring a misspelt field could delete more than intended. */
        DeleteBody: {
            /** Format: int64 */
            end?: number | null;
            profile_type?: string | null;
            /** @description A label selector for the profiles to delete. `{}` selects everything. */
            selector: string;
            /**
             * Format: int64
             * @description The start of the range in Unix milliseconds. Both `start` and `end` are inclusive.
             */
            start?: number | null;
        };
        DeleteList: {
            /** @description The newest 1,000 delete requests. */
            deletes: components["schemas"]["DeleteStatus"][];
        };
        /**
         * @description The progress of a request to delete profiles. `accepted`: The request is accepted, and waits for the ingesters to write the profiles in their memory to blocks. `rewriting`: The blocks that contain matching profiles are being rewritten without them. `purging`: Queries no longer return the deleted profiles, but old files or write-ahead logs that contain them still exist. `done`: No stored copy of the deleted profiles is left, apart from the exceptions that the receipt lists.
         * @enum {string}
         */
        DeleteState: "accepted" | "rewriting" | "purging" | "done";
        /** @description The status of a request to delete profiles. */
        DeleteStatus: {
            /**
             * Format: int64
             * @description The inclusive end in Unix milliseconds, if the range has one.
             */
            end?: number | null;
            /**
             * Format: int64
             * @description An estimate of when the delete request will be done, in Unix milliseconds. It is absent once the request is done and has a receipt.
             */
            expected_done_at_ms?: number | null;
            /**
             * Format: int64
             * @description The cut-off time of the delete request, in Unix milliseconds. Profiles that are pushed after the cut-off are not deleted, even if they match.
             */
            fenced_at_ms?: number | null;
            id: string;
            profile_type?: string | null;
            /** @description The record of what was removed. It is present once the delete request is done. */
            receipt?: components["schemas"]["Receipt"] | null;
            /** @description Data that may match the delete request, but could not be removed. This field is not set before the request reaches the state `purging`. */
            remaining?: components["schemas"]["Remaining"] | null;
            /**
             * Format: int64
             * @description When the delete request was accepted, in Unix milliseconds.
             */
            requested_at_ms: number;
            /** @description The token or the person that sent the request. It is absent on a server without tokens, and for requests from before release 0.9.0. */
            requested_by?: string;
            /**
             * Format: int64
             * @description The time from which queries no longer return the deleted profiles, in Unix milliseconds.
             */
            rewritten_at_ms?: number | null;
            selector: string;
            /**
             * Format: int64
             * @description The inclusive start in Unix milliseconds, if the range has one.
             */
            start?: number | null;
            state: components["schemas"]["DeleteState"];
            /**
             * Format: int64
             * @description When an operator restored the deleted profiles from a backup. After that, the receipt no longer proves that they are deleted.
             */
            undone_at_ms?: number | null;
        };
        /** @description A reference to a set of profiles, which a client turns into a link or a command. */
        Destination: {
            /** @description Label matchers for the baseline of a comparison. The baseline is the same query with these matchers in place of `labels`. Empty if the reference is not to a comparison of labels. */
            baseline: string;
            /**
             * Format: int64
             * @description The start of the baseline's time range, if the reference is to a comparison of two times. The baseline then has the same `labels`.
             */
            baseline_from_ms?: number | null;
            /**
             * Format: int64
             * @description The end of the baseline's time range.
             */
            baseline_until_ms?: number | null;
            /**
             * Format: int64
             * @description The start of the time range, in Unix milliseconds.
             */
            from_ms: number;
            /** @description The name of the function that the client should point the user to. Empty if the reference is not about one function. */
            function: string;
            /** @description The name of the kind of measurement, such as `cpu` or `memory`. */
            kind: string;
            /** @description Additional label matchers, without braces. */
            labels: string;
            /** @description The value of `service_name`. Empty for all services. */
            service: string;
            /** @description The stack filter to apply: an expression that selects or trims call stacks, such as `own` for the service's own code. */
            stacks: string;
            /**
             * Format: int64
             * @description The end of the time range, in Unix milliseconds.
             */
            until_ms: number;
        };
        /** @description A period in which a time series differs from its usual level. It consists of consecutive time steps. */
        Deviation: {
            /**
             * Format: int64
             * @description The start of the deviation's first time step, in Unix milliseconds.
             */
            from_ms: number;
            /** @description Whether the deviation is a short spike instead of a lasting change of level. */
            is_spike: boolean;
            /**
             * Format: int64
             * @description The end of the deviation's last time step, in Unix milliseconds.
             */
            until_ms: number;
            /**
             * Format: double
             * @description The mean value of the series during the deviation.
             */
            value: number;
        };
        /** @description A user's decision not to hear of a finding, or of any finding of a service. */
        Dismissal: {
            /** @description The person or the token that asked for it. Empty if the server does not know them. */
            by: string;
            /** @description The environment to which the dismissal of a service is limited, as the values of its labels joined by `/`. Empty: all environments. */
            environment?: string;
            /** @description Whether the dismissal of a finding covers all later episodes too, until it is undone. */
            for_good?: boolean;
            /** @description The user's reason. It can be empty. */
            reason: string;
            /** @description The service, if the dismissal covers all its findings. */
            service?: string | null;
            /**
             * Format: int64
             * @description When the dismissal began.
             */
            since_ms: number;
            /** @description The service's tenant. It is set only if the request is for several tenants, or for a pattern. */
            tenant?: string;
            /**
             * Format: int64
             * @description When it ends. Without that time, the dismissal of a service lasts until it is undone, and that of a finding until the finding is over.
             */
            until_ms: number | null;
        };
        /** @description A kind of request whose cost grew evenly in all its code. The cause can be more requests or slower code. */
        Doubt: {
            /** @description The function that handles these requests. */
            function: string;
            /**
             * Format: double
             * @description The additional cost of this kind of request, as a fraction of the baseline's total cost. Growth that the other requests show too is not counted.
             */
            growth: number;
            /**
             * Format: double
             * @description The additional cost of this kind of request, relative to its expected cost. The expected cost is what it would cost if it had grown like the other requests.
             */
            relative: number;
        };
        DownscaleStatus: {
            /**
             * Format: int64
             * @description When the ingester began to refuse pushes, in Unix seconds, or 0 if it accepts them.
             */
            timestamp: number;
        };
        /** @description The response of `/api/v1/readings/why-empty`. */
        EmptyReason: {
            /** @description A code for why the query result is empty: `no_type`, `no_label`, `no_match` or `no_samples`. The code is empty in two cases: the service has no profiles at all in the range, or the query does match profiles. */
            reason: string;
            /** @description Suggested alternative queries, the best first. */
            steps: components["schemas"]["NextStep"][];
            /** @description The reason in a few sentences of plain text. Backticks enclose code. */
            text: string;
        };
        /** @description A time in which a trouble showed, and after which it was over. */
        EndedPeriod: {
            /**
             * Format: int64
             * @description When it ended.
             */
            resolved_ms: number;
            /**
             * Format: int64
             * @description When it began.
             */
            since_ms: number;
        };
        /**
         * @description Why a finding is over. `recovered`: The profiles show the recovery. `pods_gone`: The affected pods were replaced, or no longer send these profiles. `new_normal`: The change has lasted for so long that it counts as usual.
         * @enum {string}
         */
        Ending: "recovered" | "pods_gone" | "new_normal";
        /** @description The verdict on a release in one environment. */
        EnvironmentVerdict: {
            /**
             * Format: double
             * @description How sensitive the check was, if the release passed. It is the smallest regression that would have been detected in most functions, as a fraction of the service's cost.
             */
            detectable: number | null;
            /** @description The name of the environment: the values of the labels that identify it, joined by `/`. It can be empty. */
            name: string;
            /** @description A sentence that explains the verdict, as in `Release::reason`. */
            reason: string;
            /**
             * Format: int64
             * @description When the release's first profile was taken in this environment.
             */
            since_ms: number;
            /** @description The verdict in this environment. */
            verdict: components["schemas"]["Verdict"];
        };
        /** @description The selectors and time ranges with which a client can display a finding. They apply to the finding's `profile_type`. */
        Evidence: {
            /** @description The profiles without the problem: the version before a regression, the early part of a leak, or the peers of an outlier. Advice and blocked goroutines have no baseline. */
            baseline: components["schemas"]["Scope"] | null;
            /** @description For a regression or an outlier, the measurements on which the finding is based, in a few sentences of plain text. It can be empty. */
            basis?: string;
            /** @description The profiles with the problem: the new version, the late part of a leak, the outlier process, or the profiles that contain the waste. */
            candidate: components["schemas"]["Scope"];
            /** @description The labels that distinguish the processes. Empty if there is only one series. */
            process_labels: string[];
            /** @description The restarts within `timeline`. */
            restarts: components["schemas"]["Restart"][];
            /** @description The stack filter under which a comparison of `baseline` and `candidate` shows the problem. It can be empty. */
            stacks?: string;
            /** @description For a leak, an outlier or an incident: the profiles to draw as one line per process. */
            timeline: components["schemas"]["Scope"] | null;
        };
        /** @description A block that is excluded from merging. The server logs give the reason. */
        ExcludedBlock: {
            block: string;
            tenant: string;
        };
        /** @description A function that costs more, but is not a regression. */
        Excused: {
            /** @description Name of the function. */
            function: string;
            /** @description Why the growth does not count as a regression. */
            objection: components["schemas"]["Objection"];
        };
        /** @description The likely cause of a function's growth. */
        Explanation: {
            /** @description The application function that calls the library, if the blamed function is a small part deep within that library. Otherwise it is empty. */
            called_by: string;
            /** @description The application functions that pay for the growth, the costliest first, if the blamed function is a library that several of them call. At most three are listed. */
            callers: string[];
            /** @description A function that the blamed function now calls but did not call before, and that has much of the additional cost. Empty if there is no such callee. */
            calls: string;
            /** @description The activity of the language runtime that accounts for most of the function's additional cost, such as garbage collection. Not set if there is no such activity. */
            cause: components["schemas"]["RuntimeWork"] | null;
            /** @description The former callee that the new callee in `calls` has replaced. Empty if there is no such callee. */
            in_place_of: string;
            /** @description The source line to look at. It is the line that calls the function named in `calls` or `spent_in`. If both are empty, it is the first line of the blamed function. */
            place: components["schemas"]["Place"] | null;
            /** @description The library or runtime function that has most of the additional cost. The grown function calls it directly or through other libraries. It can be empty. */
            spent_in: string;
        };
        /** @description The query parameters of `GET /api/v1/findings/explanation`. */
        ExplanationParameters: {
            /** @description The labels of an alert, such as `namespace=shop,pod=cart-0`. */
            labels?: string;
            /** @description When the alert fired. Default: now. */
            since?: string;
        };
        /** @description One episode of a problem that the server has found in the profiles of a service. If the problem returns, that is a new finding. */
        Finding: {
            /**
             * Format: double
             * @description The additional cost in `unit`.
             */
            amount: number;
            /** @description The finding's one pair of figures with its scope, formatted for display, such as `CPU 0.580 → 1.60 cores per pod`. It can be empty. */
            change: string;
            /** @description For an incident or for restarts, the measurement before and during the trouble. */
            chart?: components["schemas"]["FindingChart"] | null;
            /**
             * Format: double
             * @description The additional CPU use of all processes together.
             */
            cores: number;
            /**
             * Format: double
             * @description What `cores` and `memory_bytes` cost per year at the current prices, or `null` if they have no price.
             */
            cost_per_year: number | null;
            /** @description `cost_per_year` formatted for display, such as `about $48 a year`. Empty if there is no price. */
            cost_text: string;
            /** @description The dismissal that hides the finding. */
            dismissal?: components["schemas"]["Dismissal"] | null;
            /** @description The times in which the trouble showed before `since_ms`, the oldest first. Only findings that release 0.8.0 has stored have them. */
            earlier_periods?: components["schemas"]["EndedPeriod"][];
            /** @description Why it ended, if that is known. */
            ending?: components["schemas"]["Ending"] | null;
            /** @description The labels that say where the affected pods run, such as `namespace`. Empty if the finding is about the whole service. */
            environment?: {
                [key: string]: string;
            };
            /** @description What has happened to the finding, the oldest event first. */
            events?: components["schemas"]["FindingEvent"][];
            /** @description The queries that show the problem. */
            evidence: components["schemas"]["Evidence"];
            /**
             * Format: int64
             * @description When the server created the finding.
             */
            found_ms: number;
            /** @description The function that best explains the finding. Empty if the cost of all code grew evenly. */
            function: string;
            /** @description The harm that the profiles have proved. It stays until the finding is over. */
            harm?: components["schemas"]["Harm"] | null;
            /** @description Identifies the finding within its tenant. It consists of hexadecimal digits, and never changes. */
            id: string;
            /** @description False if the problem is older than `since_ms`, because it is older than the profiles that were read. */
            is_onset_known: boolean;
            /** @description Whether this is the silence of one service in a tenant whose services have all fallen silent. The cause is then a common one. */
            is_part_of_stall?: boolean;
            /** @description Identifies the problem within its tenant, so all its episodes have the same key. It consists of hexadecimal digits. */
            key: string;
            /** @description The category of the finding. */
            kind: components["schemas"]["FindingKind"];
            /** @description Labels for routing alerts, such as `namespace`. Only labels that all affected processes share are included. */
            labels: {
                [key: string]: string;
            };
            /**
             * Format: double
             * @description The memory that a leak holds in all processes together.
             */
            memory_bytes: number;
            /** @description The functions that are involved besides `function`. For a regression, they explain the rest of the growth. For advice, they call the wasteful code. For an incident, the cost is spent in them. */
            other_functions: string[];
            /** @description Up to four frames: where the request entered or what calls `function`, that function, and where the cost is spent. It can be empty. */
            path?: string[];
            /** @description The line of `function` to look at, if it is known. */
            place?: components["schemas"]["Place"] | null;
            /**
             * Format: uint
             * @description For an incident or for restarts, the number of affected pods. 0 if it is not known.
             */
            pods: number;
            /** @description For an outlier, the name of the process. For an incident, the names of the affected pods, unless most pods are affected. */
            process: string;
            /** @description The ID of the profile type in which the problem was found. */
            profile_type: string;
            /** @description How to fix the problem, if it matches a known pattern of wasted CPU time. */
            remedy: string;
            /** @description The ids of the incidents that this finding explains. They are not listed themselves. */
            replaces?: string[];
            /**
             * Format: int64
             * @description When the profiles show the end of the trouble.
             */
            resolved_ms: number | null;
            /** @description For advice, the name of the rule that matched. */
            rule: string;
            /** @description Whose cost `change` and `amount` are. */
            scope?: components["schemas"]["CostScope"] | null;
            /**
             * Format: int64
             * @description The end of the newest profiles that show the problem.
             */
            seen_ms: number;
            /** @description The value of `service_name`. */
            service: string;
            /**
             * Format: int64
             * @description When the problem first appears in the profiles.
             */
            since_ms: number;
            /** @description Whether the finding still needs attention. */
            state: components["schemas"]["FindingState"];
            /** @description One sentence of plain text that contains `function`. It does not contain the title, a time of day or a price. An incident has several sentences. */
            summary: string;
            /** @description The tenant of the finding. It is set only if the request is for several tenants, or for a pattern. */
            tenant?: string;
            /** @description The name of the affected release, service or process: `checkout 1.42.0`, `sessions`, `web in production` or `search-3`. */
            title: string;
            /** @description What is wrong. A service has one open finding for each environment, kind of trouble and function. */
            trouble: components["schemas"]["TroubleKind"];
            /** @description The unit of `amount`: `cores`, `seconds/s`, `bytes/s`, `bytes/h`, `goroutines/h` or `goroutines`. The hourly amounts of leaks are per process. So is the amount of an incident, which has the unit of its measurement. */
            unit: string;
            /**
             * Format: double
             * @description For an incident, the usual cost in `unit`, to which `amount` has been added.
             */
            usual?: number | null;
            /** @description For a regression, the release that introduced it. For other findings, the first version in which they were seen. Empty if the service has no version label. */
            version: string;
            /** @description For advice, the details of the waste. */
            waste?: components["schemas"]["Waste"] | null;
        };
        /** @description The values of a small chart. */
        FindingChart: {
            /**
             * Format: int64
             * @description The start of the first time step.
             */
            from_ms: number;
            /**
             * Format: int64
             * @description The duration of one time step.
             */
            step_ms: number;
            /** @description The unit of the values, such as `cores`. */
            unit: string;
            /** @description The value in each time step, or `null` for a step without profiles. */
            values: (number | null)[];
        };
        /** @description One step in the life of a finding. */
        FindingEvent: {
            /**
             * Format: int64
             * @description When it happened.
             */
            at_ms: number;
            /** @description The person or the token that did it, if the server knows them. */
            by?: string;
            /** @description For `opened`, `worsened` and `sent`, the finding's figures at that time. For `alerted`, those of the answer in the chat. */
            change?: string;
            /** @description The name of the receiver for `sent` and `end_sent`, that of the alert for `alerted`, and the reason for `dismissed`. */
            detail?: string;
            /** @description For `dismissed`, whether the dismissal covered the whole service. */
            is_of_service?: boolean;
            /** @description What happened. */
            kind: components["schemas"]["FindingEventKind"];
            /**
             * Format: int64
             * @description For `dismissed`, when the dismissal was to end.
             */
            until_ms?: number | null;
        };
        /**
         * @description What happened to a finding. `opened`: A check found the trouble, for the first time or again. `worsened`: The trouble has become much worse, or has gained harm. `sent`: A receiver has accepted the finding. `alerted`: One of the team's own alerts fired for the service at the same time. `dismissed`: The finding or its service was dismissed. `restored`: The dismissal has ended, or was undone. `resolved`: The trouble is over. `end_sent`: A receiver has accepted the end. `other`: An event that only a later release knows.
         * @enum {string}
         */
        FindingEventKind: "opened" | "worsened" | "sent" | "alerted" | "dismissed" | "restored" | "resolved" | "end_sent" | "other";
        /**
         * @description The category of a finding. `regression`: A function costs more than it did, even after correcting for more or fewer requests. `leak`: Memory or goroutines keep growing. `outlier`: One process costs more than its peers. `advice`: A known pattern of wasted CPU time. Advice never triggers an alert. `incident`: For some minutes, a function has cost far more than usual, or the service has stopped. `restarts`: Processes keep restarting, or their profiles keep breaking off.
         * @enum {string}
         */
        FindingKind: "regression" | "leak" | "outlier" | "advice" | "incident" | "restarts";
        /** @description The response of `GET /api/v1/findings` and of `POST /api/v1/findings/refresh`. */
        FindingList: {
            /** @description How many services and releases the server has checked for findings so far. */
            checked: components["schemas"]["Checked"];
            /** @description The dismissals of whole services that are in force. */
            dismissals?: components["schemas"]["Dismissal"][];
            /** @description Open findings come first. Within a state, the order is harm, restarts, incidents, leaks, regressions, outliers and advice, each by cost. */
            findings: components["schemas"]["Finding"][];
            /** @description Warnings, such as one of the kind `receiver_failing` for each receiver that does not get its findings. */
            notes?: components["schemas"]["Note"][];
            /** @description A sentence that states the prices assumed for `cost_per_year`. */
            price_note: string;
            /** @description The prices assumed for `cost_per_year`. */
            prices: components["schemas"]["Prices"];
            /**
             * Format: uint
             * @description Number of matching findings before the limit was applied.
             */
            total: number;
        };
        FindingParameters: {
            /** @description Lists only findings whose trouble showed at this time or later. */
            active_from?: string;
            /** @description Lists only findings whose trouble showed at this time or earlier. */
            active_until?: string;
            /** @description How long a dismissal lasts, such as `2h`. Default: until the finding is over, or for a service until it is undone. */
            duration?: string;
            /** @description Limits the dismissal of a service to one environment: the value of an environment label such as `namespace`, or several joined by `/`. */
            environment?: string;
            /** @description If `true`, the dismissal of a finding covers all its later episodes, until it is undone. It excludes `duration`. */
            for_good?: string;
            /** @description For a request to refresh the findings (the problems that the server detects by itself): the start of the time range to analyse. Default: a day before `until`. */
            from?: string;
            /** @description The id of a finding. A list then has only that finding, and those that are otherwise listed as one with it. */
            id?: string;
            /** @description If `true`, a refresh also checks the last minute for incidents, even just after the server has started. In a cluster, that covers only the services of the querier that answers. */
            incidents?: string;
            /** @description The key of a finding. A list then has only the episodes of that problem. */
            key?: string;
            /** @description Lists only findings of this kind: `incident`, `restarts`, `regression`, `leak`, `outlier` or `advice`. */
            kind?: string;
            /**
             * Format: uint32
             * @description Maximum number of entries. Default: 100.
             */
            limit?: number;
            /** @description Why the finding or the service is dismissed, in at most 1,000 characters. */
            reason?: string;
            service?: string;
            /** @description Lists only findings in this state: `open` (the default), `resolved`, `dismissed` or `all`. */
            state?: string;
            /** @description For a request to refresh the findings (the problems that the server detects by itself): the end of the time range to analyse. Default: now. */
            until?: string;
            /** @description The version of a deployed service. Together with `service`, it selects one release. The response then includes the verdict on that release in the field `markdown`, for a comment on a pull request. */
            version?: string;
        };
        /**
         * @description Whether a finding still needs attention. `open`: The additional cost that the finding reports still shows in the profiles. `resolved`: The trouble is over. The finding's `ending` says why. `dismissed`: A user has hidden the finding.
         * @enum {string}
         */
        FindingState: "open" | "resolved" | "dismissed";
        /** @description The frames of a flame graph, as in the field `flamebearer` of `/pyroscope/render`. */
        Flamebearer: {
            /** @description One list for each depth of the flame graph, with four numbers per frame. They are the gap to the previous frame, the total value, the self value, and the index into `names`. */
            levels: number[][];
            /**
             * Format: int64
             * @description The largest self value of any frame.
             */
            maxSelf: number;
            /** @description The names that the frames refer to. */
            names: string[];
            /**
             * Format: int64
             * @description The total value of the root frame, which spans the whole flame graph.
             */
            numTicks: number;
        };
        ForgetForm: {
            /** @description Confirms that data may be lost. You must set it to remove a member that keeps its write-ahead log on a local disk, because no other server can recover that log. */
            accept_loss?: boolean;
            id: string;
        };
        FunctionList: {
            /** @description The matching functions, sorted by name. */
            functions: components["schemas"]["IndexedFunction"][];
            /** @description True if more functions match than the limit allows. */
            more: boolean;
            /** @description The timestamps of the time series that give each function's share of its service's total. Empty unless the request sets `shares`. */
            timestamps?: number[];
        };
        /** @description The cost of one function. */
        FunctionRow: {
            /** @description The name of the function. */
            function: string;
            /** @description The cost of the function itself. */
            self: components["schemas"]["Amount"];
            /** @description The function's self cost in each time step; `null` if no profile starts in the step. It is the function's share of the step's samples, multiplied by the step's total value. If several processes push less often than once per step, the share is computed over a whole push interval. */
            self_series?: (number | null)[];
            /**
             * Format: uint
             * @description The number of services in which the function costs something.
             */
            services: number;
            /** @description The cost including callees. A stack that contains the function several times counts once. */
            total: components["schemas"]["Amount"];
            /** @description Like `self_series`, for the cost including callees. */
            total_series?: (number | null)[];
            /** @description The sum of the stored values, including callees, in each step. */
            total_sums?: (number | null)[];
        };
        FunctionSearchParameters: {
            /** @description The start of the range. Default: a day before `until`. */
            from?: string;
            /**
             * Format: uint32
             * @description Maximum number of functions: 100 by default, at most 10,000.
             */
            limit?: number;
            /** @description A substring of the function name. Case is ignored. */
            q?: string;
            /** @description The profiles to search, as `{selector}` or `type{selector}`. */
            query?: string;
            /** @description A regular expression that must match the whole name. Use it instead of `q`. */
            regex?: string;
            /** @description If true, the response also has each function's share of its service's total over time. This requires a profile type in `query`, and a `limit` of at most 200. */
            shares?: boolean;
            /** @description The time between two points in the time series of function shares. It applies only if `shares` is set. */
            step?: string;
            /** @description The end of the range. Default: now. */
            until?: string;
        };
        /** @description A function's exact share of the total cost in the baseline and in the candidate, and its change without a statistical test. */
        FunctionShares: {
            /** @description Name of the function. */
            function: string;
            /** @description The change of the function's cost after correcting for more or fewer requests. It is untested, so it may be due to chance. */
            same_work: components["schemas"]["SameWork"];
            /** @description The function's self cost (without callees) as a share of the total, in the baseline and in the candidate. */
            self: [
                number,
                number
            ];
            /** @description The share of the function's cost including callees, in the baseline and in the candidate. */
            total: [
                number,
                number
            ];
        };
        FunctionTimeline: {
            /**
             * Format: uint
             * @description How many functions were found before the list was truncated to the requested limit.
             */
            found: number;
            functions: components["schemas"]["FunctionValues"][];
            /** @description The totals for each combination of group-by label values. Empty unless the request groups by a label. */
            groups?: components["schemas"]["GroupTotals"][];
            /** Format: int64 */
            step_ms: number;
            timestamps: number[];
            /** @description At each timestamp, the sum over all functions and all label values, including those that the response does not list. Divide a function's value by this sum to get its share. */
            totals: number[];
            unit: string;
        };
        /**
         * @description Selects a function's self value (the function alone) or its total (including the functions that it calls). `self`: Samples whose innermost frame is the function. `total`: Samples whose stack has the function.
         * @enum {string}
         */
        FunctionValue: "self" | "total";
        FunctionValues: {
            function: string;
            group: {
                [key: string]: string;
            };
            /** @description The function's self value at each timestamp: the sum of the samples whose innermost frame is the function. Inlined frames count. */
            self: number[];
            /** @description The function's total at each timestamp: the sum of the samples whose stack contains the function. A recursive stack counts once. */
            total: number[];
        };
        /** @description The result for one combination of values of the `groupBy` labels. */
        GroupRow: {
            /**
             * Format: double
             * @description The amount in the currency of the prices, not rounded. A saving is negative.
             */
            cost_per_year?: number;
            /** @description The amount with two significant digits: `$740`. */
            cost_per_year_text?: string;
            /**
             * Format: int64
             * @description When the first profile began, in Unix milliseconds. It is 0 if there are no profiles.
             */
            first_ms: number;
            /** @description The values of the `groupBy` labels. A label that the group lacks is left out. */
            labels: {
                [key: string]: string;
            };
            /**
             * Format: int64
             * @description When the last profile began, in Unix milliseconds. It is 0 if there are no profiles.
             */
            last_ms: number;
            /** @description Whether `value` is a rate, an average or a sum. */
            measure: components["schemas"]["Measure"];
            /**
             * Format: double
             * @description The rate, average or sum per process. A rate counts only the time in which the process ran.
             */
            per_process: number;
            /**
             * Format: double
             * @description The average number of processes that ran at once during `seconds`.
             */
            processes: number;
            /**
             * Format: uint64
             * @description The number of pushed profiles. For a group, this includes the profiles of the group's processes that have no samples of the group.
             */
            profiles: number;
            /**
             * Format: double
             * @description How many seconds of the range the profiles cover.
             */
            seconds: number;
            /** @description The group's rate, average or sum in each time step. */
            series?: (number | null)[];
            /**
             * Format: double
             * @description The fraction that this group contributes to the total of all selected profiles, from 0 to 1.
             */
            share: number;
            /**
             * Format: int64
             * @description The exact sum of the profiles' sample values, as they are stored.
             */
            sum: number;
            /** @description The sum of the group's stored values in each time step. */
            sums?: (number | null)[];
            /** @description `value` formatted for display. */
            text: string;
            /**
             * Format: double
             * @description The rate, average or sum of all processes added together. For example, it is 6 GiB if three processes each use 2 GiB on average.
             */
            together: number;
            /**
             * Format: double
             * @description The main number to show. A rate or a sum is that of all processes together. An average, such as memory in use, is per process.
             */
            value: number;
            /** @description The unit of `value`, such as `cores`, `bytes/s` or `bytes`. */
            value_unit: string;
        };
        GroupTotals: {
            group: {
                [key: string]: string;
            };
            totals: number[];
        };
        /** @description A function whose cost grew, and whose growth counts as a regression. */
        Grown: {
            /** @description The likely cause of the growth. Only the first entry of the comparison's `regressions` can have it. It is left out if the comparison's verdict, `release`, already reports that function. */
            explanation?: components["schemas"]["Explanation"] | null;
            /** @description Name of the function. */
            function: string;
            /**
             * Format: double
             * @description The growth of the function's self cost or of its cost including callees, as a fraction of the baseline's total cost.
             */
            growth: number;
        };
        /**
         * @description Why a trouble deserves to wake a person. CPU cost alone is never harm, and neither is the absence of profiles. `restarts`: Processes are known to keep dying. `pile_up`: Requests queue behind a lock, a pool or a call. `exhaustion`: Memory or goroutines climb without bound, or the garbage collector takes most of a pod's time.
         * @enum {string}
         */
        Harm: "restarts" | "pile_up" | "exhaustion";
        /** @description The health status that a member reports about itself. */
        Health: {
            /** Format: uint64 */
            directory_version: number | null;
            /** @description A description of the member's problem. Empty if the member is healthy. */
            problem: string;
            runbook: string;
            version: string;
        };
        IndexedFunction: {
            name: string;
            services: components["schemas"]["IndexedService"][];
        };
        IndexedService: {
            /** @description The source files of the function, at most eight. */
            files: string[];
            /**
             * Format: int64
             * @description When the function was first seen, in Unix milliseconds. Like `last_ms`, it is only as precise as the time ranges of stored blocks, so it can be outside the requested range.
             */
            first_ms: number;
            /** Format: int64 */
            last_ms: number;
            profile_types: string[];
            /** @description The function's self value as a share of the service's total at each timestamp, or `null` where the service has no total. */
            self?: (number | null)[] | null;
            service_name: string;
            total?: (number | null)[] | null;
        };
        /** @description The response to a successful push. It has a body only if the server skipped some data or has a warning. */
        IngestResponse: {
            /** @description Messages about skipped profiles and skipped parts of profiles. */
            skipped: string[];
            /**
             * Format: uint
             * @description The number of stored profiles.
             */
            stored: number;
            /** @description Warnings about profiles that were stored, but whose values or times may not mean what the sender expects. */
            warnings?: string[];
        };
        /** @description The cost of an endpoint or a pod in one kind of measurement. */
        KindCost: {
            /**
             * Format: double
             * @description The share of the service's cost, from 0 to 1.
             */
            share: number;
            /** @description `value` formatted for display. */
            text: string;
            /** @description A reference to the profiles that have this cost. */
            to: components["schemas"]["Destination"];
            /**
             * Format: double
             * @description The cost, in the same unit as the total of its kind of measurement.
             */
            value: number;
        };
        /** @description The response of `/api/v1/readings/types`. */
        KindList: {
            /** @description The kinds of measurement in the selected profiles, the most common kinds first. */
            kinds: components["schemas"]["KindRow"][];
            /** @description Caveats about the list. */
            notes: components["schemas"]["Note"][];
        };
        /** @description The overview of one kind of measurement of a service, such as its CPU time: the total, the time series and the costliest functions. */
        KindOverview: {
            /** @description The periods in which the series is unusual. Lasting ones come first. */
            deviations: components["schemas"]["Deviation"][];
            /** @description The costliest functions of the service's own code, as opposed to libraries and the runtime. Each cost includes the libraries that the function calls. If no such function is found, all functions are considered. */
            functions: components["schemas"]["PlacedFunction"][];
            /** @description If the measurement is unusually high, the own functions whose measured cost grew most. Each has its cost in the unusual period, and in the field `before` its cost in the baseline of that period. If only one pod is unusual, these are its costs. */
            grown: components["schemas"]["PlacedFunction"][];
            /** @description The heading of `grown`, which names the scope of its costs, such as `What grew in one pod`. Empty if nothing grew. */
            grown_heading?: string;
            /** @description The value in each time step, or `null` for a step without profiles. */
            series: (number | null)[];
            /**
             * Format: int64
             * @description The duration of one time step of `series`, in milliseconds.
             */
            step_ms: number;
            /** @description `total` in words that name its scope, such as `mean 16.3 cores for all pods`. For a state, it begins with the latest value. */
            summary: string;
            /** @description The start of each time step of `series`, in Unix milliseconds. */
            timestamps: number[];
            /** @description The display name of the measurement. */
            title: string;
            /** @description A reference to all profiles of this measurement. For a wait, its stack filter keeps the frames of libraries. */
            to: components["schemas"]["Destination"];
            /** @description The category of the measurement, such as CPU, waiting or memory. */
            topic: components["schemas"]["Topic"];
            /** @description The rate, average or sum over the whole range. */
            total: components["schemas"]["Reading"];
            /**
             * Format: double
             * @description The usual value of `series`: its level in the baseline of the first deviation, or else its median. `null` if there are no profiles.
             */
            usual: number | null;
        };
        /** @description One kind of measurement, such as `cpu`, and the profile types that contain it. */
        KindRow: {
            /** @description `average` for a snapshot value such as memory in use, otherwise `rate`. If the profiles have no duration, a query returns a sum instead of a rate. */
            measure: components["schemas"]["Measure"];
            /** @description The name of the kind of measurement, such as `cpu`. A query accepts it in place of a profile type ID. */
            name: string;
            /** @description The IDs of the profile types that a query for `name` reads. */
            profile_types: string[];
            /** @description The unit of the stored sample values and of their sums, such as `nanoseconds` or `bytes`. */
            unit: string;
        };
        /** @description The costs of one endpoint or pod. */
        LabelCosts: {
            /** @description The cost of the endpoint or pod in each kind of measurement that has samples of it. The order is that of `kinds` in the overview. */
            costs: components["schemas"]["KindCost"][];
            /** @description The label value that identifies the endpoint or pod. */
            value: string;
        };
        /** @description The number of distinct values of one label, including values that were refused or left out. */
        LabelCount: {
            /** @description Whether `values` is an estimate. Numbers above 10,000 are estimates, typically within 2 %. */
            is_estimate: boolean;
            name: string;
            /** Format: uint64 */
            values: number;
        };
        /** @description A hint for the user to investigate: a notable change in a service's cost, or a place where the service spends time waiting. */
        Lead: {
            /** @description The measurement before and now with its scope, formatted for display, such as `CPU 0.580 → 1.60 cores per pod`. It can be empty. */
            change: string;
            /**
             * Format: int64
             * @description When it ended, if it was over before the end of the range.
             */
            ended_ms?: number | null;
            /** @description The id of the open incident that reports the same problem, if there is one. */
            finding?: string;
            /** @description The harm that the profiles prove, while it goes on. */
            harm?: components["schemas"]["Harm"] | null;
            /** @description What was noticed. */
            kind: components["schemas"]["LeadKind"];
            /** @description The costliest line of the function in `to.function`. */
            place: components["schemas"]["Place"] | null;
            /**
             * Format: int64
             * @description When it began, if that is known.
             */
            since_ms?: number | null;
            /** @description A few sentences of plain text that describe what was noticed. They contain the function name from `to.function`. */
            text: string;
            /** @description A reference to the profiles that show what `text` describes. */
            to: components["schemas"]["Destination"];
        };
        /**
         * @description What a lead has noticed. `spike`: A function had a high cost for a short time. `rise`: A function or a pod costs more than usual. `growth`: Memory or goroutines keep growing. `waiting`: Requests or threads wait more than usual. `release`: A new version costs more than the one before it. `silence`: The service sends nothing, or its profiles keep breaking off. `restarts`: Processes keep restarting. `fall`: The service does almost nothing. `work`: The cost is higher, and no function is to blame. This is not a fault. `warm_up`: New processes cost more while they warm up. This is not a fault.
         * @enum {string}
         */
        LeadKind: "spike" | "rise" | "growth" | "waiting" | "release" | "silence" | "restarts" | "fall" | "work" | "warm_up";
        Limit: {
            /** @description If the source is `file`, the tenant name or the pattern of the line that sets the value. If it is `plan`, the name of the plan. */
            line?: string | null;
            name: string;
            /** @description Where the value comes from: `api`, `plan`, `file` or `default`. */
            source: string;
            value: string;
        };
        /** @description The value of each limit, keyed by the limit's name in the configuration section `overrides`. */
        LimitValues: {
            [key: string]: string;
        };
        /** @description The cost of one line of a function. */
        LineRow: {
            /** @description The path of the file, as recorded in the profile. */
            file: string;
            /** @description The part of `total` that is spent in each inlined function, by its name. */
            inlined?: {
                [key: string]: components["schemas"]["Amount"];
            };
            /**
             * Format: int64
             * @description The line number, or 0 if the profile has none.
             */
            line: number;
            /** @description The cost of the line itself. */
            self: components["schemas"]["Amount"];
            /**
             * Format: int64
             * @description The line at which the function begins, or 0.
             */
            start_line: number;
            /** @description The cost of the line, including the functions that it calls and those that were inlined into it. */
            total: components["schemas"]["Amount"];
        };
        /** @description One query of a client. Its line in the server logs has the same values. */
        ListedQuery: {
            /**
             * Format: uint64
             * @description The bytes that the finished steps have read from the files of blocks. Rows that were already in memory do not count.
             */
            bytes_read: number;
            /** @description The name of the token or the person, and the client's address. */
            caller: string;
            /**
             * Format: int64
             * @description The start of the requested range. `null` if the request has none.
             */
            from_ms: number | null;
            /** @description Identifies the query, to cancel it or to find its log line. */
            id: string;
            /** @description The kind of query, such as `SelectMergeStacktraces` or `render`. */
            method: string;
            /** @description The cluster member that has received the query. */
            querier: string;
            /** Format: uint64 */
            queued_ms: number;
            /**
             * Format: uint64
             * @description The profiles and samples that the finished steps of the query have added up.
             */
            rows_read: number;
            /** Format: uint64 */
            running_ms: number;
            /** @description The profile type and the selector, or the PromQL expression, as the client wrote them. It is cut after 2,000 bytes. */
            selector: string;
            /** Format: int64 */
            started_at_ms: number;
            /** @description `queued`, `running`, or the outcome: `ok`, `abandoned`, `blocked`, `canceled`, or another error code. */
            state: string;
            /** @description Several tenants are separated by `|`. */
            tenant: string;
            /** Format: int64 */
            until_ms: number | null;
        };
        ListedToken: {
            /** Format: int64 */
            created_at_ms?: number;
            /** @description Who created the token. It is absent for tokens in the file, and for those from before release 0.9.0. */
            created_by?: string;
            /** Format: int64 */
            expires_at_ms?: number | null;
            /** @description The `token_id` of the token's audit lines. */
            id?: string;
            /** Format: int64 */
            last_used_at_ms: number | null;
            last_used_from: string | null;
            name: string;
            /** Format: int64 */
            revoked_at_ms?: number | null;
            rights: string[];
            /** @description Where the token is defined: `api` or `file`. */
            source: string;
            /** @description `valid`, `expired` or `revoked`. */
            state: string;
            tenants: string[];
        };
        /** @description The first lead of a service's overview that lasts and still goes on. The overview may show a finding in its place. */
        Mark: {
            /** @description What has changed, in a few words, such as `more traffic` or `CPU 0.580 → 1.60 cores per pod`. */
            change: string;
            /** @description The function that `text` blames. It can be empty. */
            function: string;
            /** @description The harm that the profiles prove for any trouble of the service. */
            harm?: components["schemas"]["Harm"] | null;
            /** @description Whether something is wrong. It is false for more work and for a warm-up. */
            is_fault: boolean;
            /** @description The kind of the lead, or `pod` for a rise of one pod. */
            kind: string;
            /** @description The value of `service_name`. */
            service: string;
            /** @description The service's tenant, if the request is for several tenants. */
            tenant?: string | null;
            /** @description The first sentences of the lead, with the figures and the cause, as plain text. Those of a second fault follow. */
            text: string;
        };
        /** @description The response of `/api/v1/overview/marks`. */
        MarkList: {
            /** @description The faults among the marks that this request has computed, as findings without an id. `/api/v1/findings` lists the stored ones. */
            findings?: components["schemas"]["Finding"][];
            /** @description The services that have a lead at the end of the range, those with a fault first. */
            marks: components["schemas"]["Mark"][];
            /** @description Caveats, such as services that were not examined. */
            notes: components["schemas"]["Note"][];
        };
        /**
         * @description How the value of an `AggregatedProfileValue` is aggregated: as a rate, an average or a sum. `rate`: An amount, such as CPU time, per second. Only the time that is covered by profiles counts. `average`: The average of a snapshot value, such as memory in use. It is averaged over the pushes of each process, and then over the processes. `sum`: The plain sum. It is used for amounts, such as CPU time, whose profiles have no duration.
         * @enum {string}
         */
        Measure: "rate" | "average" | "sum";
        MemberReport: {
            address: string;
            /** @description Whether an operator has requested the removal of this member. The cluster first recovers the member's data, and then removes the member. */
            forget: boolean;
            /** @description The health that the member reports. Only the admin API includes it. */
            health?: components["schemas"]["Health"] | null;
            healthy: boolean;
            id: string;
            incarnation: string;
            log_url: string | null;
            /** Format: int64 */
            read_only_since_ms: number | null;
            /**
             * Format: int64
             * @description When the member first registered, in Unix milliseconds.
             */
            registered_at_ms: number;
            /** @description The roles whose work healthier members have taken over from this sick member. */
            relieved_roles?: string[];
            roles: string[];
            /** @description For each role, the fraction of the hash ring that the member owns, from 0 to 1. */
            shares: {
                [key: string]: number;
            };
            /** @description Why the member cannot work well although it is alive, as `CAUSE: DETAILS`. Absent if it can. */
            sickness?: string | null;
            /**
             * Format: uint64
             * @description When the member last started, in Unix milliseconds.
             */
            started_at_ms: number;
            state: string;
            /** Format: uint */
            tokens: number;
            /**
             * Format: uint64
             * @description For how many seconds the member has been down, as seen by the server that answers this request.
             */
            unhealthy_seconds: number | null;
            zone: string;
        };
        /** @description A merge in progress. */
        MergeStatus: {
            /** @description The ids of the source blocks. */
            blocks: string[];
            /**
             * Format: uint32
             * @description The compaction level of the block that the merge produces.
             */
            level: number;
            /**
             * Format: int64
             * @description When the merge started, in Unix milliseconds.
             */
            since_ms: number;
            tenant: string;
        };
        /** @description A kind of profile that a service does not send. */
        MissingKind: {
            /** @description The value of `service_name`. */
            service: string;
            /** @description How to enable these profiles in the service's SDK. Backticks enclose code. */
            text: string;
            /** @description The category of measurement, such as waiting or memory, for which the service has no profiles. */
            topic: components["schemas"]["Topic"];
        };
        /** @description A time such as `now-1h` or `2026-11-22T15:00:00Z`, or a Unix timestamp. */
        Moment: number | string;
        /** @description The progress of closing a month. */
        MonthClosing: {
            /**
             * Format: int64
             * @description When the month was closed, in Unix milliseconds. If it is absent, repeat the request.
             */
            closed_at_ms: number | null;
            month: string;
            /**
             * Format: uint
             * @description The number of tenants that still have to be counted.
             */
            tenants_left: number;
        };
        /** @description A suggested query to try after an empty result. */
        NextStep: {
            /** @description The suggestion, as an instruction to the user. */
            text: string;
            /** @description A reference to the suggested profiles. */
            to: components["schemas"]["Destination"];
        };
        /** @description A caveat that helps to interpret a result. */
        Note: {
            /** @description A machine-readable code: `partial_coverage`, `no_duration`, `range_cut`, `rows_left_out`, `data_left_out`, `other_types`, `sampled`, `one_of_two_profilers`, `two_profilers`, `stacks_left_out`, `estimated_stacks`, `short_profiles`, `several_versions` and others. */
            kind: string;
            /** @description The caveat in one or two sentences. */
            text: string;
        };
        /**
         * @description The reason why a function's higher cost is not reported as a regression. `too_small`: The additional cost is below the reporting threshold. `replaced`: The additional cost is in new functions that replace old ones, as after a rename. The caller of the old and the new functions is judged instead. `constant_work`: The function costs the same per process as before, like a timer. Its share of the total rose only because the load fell. `unclear_work`: The growth may be due to more requests. The other functions changed too unevenly to estimate the change in traffic. `not_lasting`: The growth does not show throughout the candidate's time range. `moved`: The cost has moved here from other functions. `outweighed`: Other functions that serve the same requests became cheaper, which makes up for most of the growth. `warm_up`: The program is still warming up. `noise`: The growth is within the random variation. `faster_neighbour`: The traffic was estimated mostly from one other function. That function may have become faster, which would make this one only seem slower. `odd_process`: Too few processes show the growth. `all_alike`: All functions grew by about the same factor. `other`: A reason that was added in a newer version of Flamelake.
         * @enum {string}
         */
        Objection: "too_small" | "replaced" | "constant_work" | "unclear_work" | "not_lasting" | "moved" | "outweighed" | "warm_up" | "noise" | "faster_neighbour" | "odd_process" | "all_alike" | "other";
        /** @description The response of `/api/v1/overview`. */
        Overview: {
            /** @description A sentence that says what was compared with what, or that nothing could be compared. */
            compared: string;
            /** @description The costliest endpoints. */
            endpoints: components["schemas"]["LabelCosts"][];
            /** @description The service's findings that have shown in the range, including those that are now resolved or dismissed. */
            findings: components["schemas"]["Finding"][];
            /**
             * Format: int64
             * @description The start of the range that was read.
             */
            from_ms: number;
            /** @description Whether anything could be compared. If so, a service without leads and findings is calm. */
            is_compared: boolean;
            /** @description One entry for each kind of measurement that the service sends, such as CPU time or memory in use. */
            kinds: components["schemas"]["KindOverview"][];
            /** @description What differs from usual in the range, lasting changes first. One that goes on is also stored as an incident. */
            leads: components["schemas"]["Lead"][];
            /** @description Instructions for enabling the kinds of profile that the service does not send. */
            missing: components["schemas"]["MissingKind"][];
            /** @description The versions of those `releases` that are news in the range. The others would only distract, or clear a version that no longer runs. */
            notable_versions?: string[];
            /** @description Caveats that help to interpret the numbers. */
            notes: components["schemas"]["Note"][];
            /** @description The costliest pods. If the profiles have no pod label, instances or hosts are listed instead. */
            pods: components["schemas"]["LabelCosts"][];
            /** @description The newest releases of the service, each with the result of its regression check. */
            releases: components["schemas"]["Release"][];
            /** @description The value of `service_name`. */
            service: string;
            /**
             * Format: int64
             * @description The end of the range that was read.
             */
            until_ms: number;
        };
        /** @description A receiver that a tenant has set, without its URL. */
        OwnReceiver: {
            /**
             * Format: int64
             * @description When it was last set, in Unix milliseconds.
             */
            changed_at_ms: number;
            /** @description The token or user that last set it. Empty if the server requires no tokens. */
            changed_by: string;
            /** @description `slack` or `alertmanager`. */
            format: string;
            /** @description The kinds of findings that it gets. Empty: those that the webhook gets. */
            kinds: string[];
            name: string;
            /** @description Why it gets no findings, for example because its host is no longer allowed. Empty if it is in use. */
            problem: string;
        };
        /** @description The receivers that a tenant has set for itself. */
        OwnReceiverList: {
            /** @description The hosts that a receiver's URL may have. Empty: the operator allows none. */
            allowed_hosts: string[];
            /** @description The values that a receiver's `kinds` may have. */
            known_kinds: string[];
            /** @description The receivers, sorted by name. */
            receivers: components["schemas"]["OwnReceiver"][];
        };
        /** @description A receiver that a tenant sets for itself. */
        OwnReceiverRequest: {
            /** @description `slack` or `alertmanager`. Empty: `alertmanager` if the URL ends with `/api/v2/alerts`, and otherwise `slack`. */
            format?: string;
            /** @description The kinds of findings to send. `harm` stands for all findings with harm. Empty: those that the webhook gets. */
            kinds?: string[];
            /** @description The URL of a chat's webhook or of an Alertmanager. No response contains it. Empty: the receiver keeps its URL. */
            url?: string;
        };
        /** @description The cost of one package. */
        PackageRow: {
            /** @description The name of the package. */
            package: string;
            /** @description The sum of the self costs of the package's functions, which exclude their callees. */
            self: components["schemas"]["Amount"];
            /**
             * Format: uint
             * @description The number of services in which the package costs something.
             */
            services: number;
        };
        /** @description The response of `/api/v1/times`. */
        ParsedRange: {
            /** @description The start of the range. */
            from: components["schemas"]["ParsedTime"];
            /** @description The end of the range. */
            until: components["schemas"]["ParsedTime"];
        };
        /** @description The time that a text means. */
        ParsedTime: {
            /** @description Whether the text states a distance from now, as `2h ago` does and `yesterday` does not. */
            is_relative: boolean;
            /**
             * Format: int64
             * @description The time in Unix milliseconds.
             */
            unix_ms: number;
        };
        /**
         * @description An optional part of a report, which is requested with the parameter `include`.
         * @enum {string}
         */
        Part: "series" | "per_process_series" | "sums" | "functions" | "function_series" | "packages" | "callers" | "callees" | "tree" | "inverted_tree" | "call_graph" | "lines" | "places";
        /** @description A line of source code. */
        Place: {
            /** @description The path of the file, as recorded in the profile. */
            file: string;
            /**
             * Format: int64
             * @description The line number, or 0 if the profile has none.
             */
            line: number;
        };
        /** @description A function with its cost and its costliest source line. */
        PlacedFunction: {
            /**
             * Format: double
             * @description The cost before the function grew. It is set only in lists of functions that grew.
             */
            before?: number | null;
            /** @description The name of the function. */
            function: string;
            /** @description The costliest line of the function. */
            place: components["schemas"]["Place"] | null;
            /** @description `value` formatted for display. */
            text: string;
            /**
             * Format: double
             * @description The cost of the function, in the same unit as the total of its measurement, such as cores.
             */
            value: number;
        };
        /** @description A named set of limits, which applies to all tenants that have the plan. */
        Plan: {
            /** @description The values that the plan sets, by the names of the limits. */
            limits: {
                [key: string]: string;
            };
            name: string;
            /**
             * Format: uint
             * @description The number of tenants that have the plan.
             */
            tenants: number;
        };
        PlanList: {
            plans: components["schemas"]["Plan"][];
        };
        PlanPatch: {
            /** @description The limits to change, keyed by their names in the configuration section `overrides`. `null` removes a limit. */
            limits?: {
                [key: string]: unknown;
            };
        };
        /** @description One alert of a team. */
        PostedAlert: {
            /** @description The name in `alertname`, and the labels that show the service. */
            labels?: {
                [key: string]: string;
            };
            /** @description When it began to fire, in RFC 3339. */
            startsAt?: string;
            /** @description `firing` or `resolved`. */
            status?: string;
        };
        /** @description The prices of CPU time and memory that are assumed for a tenant. */
        Prices: {
            /**
             * Format: double
             * @description The price of one core for one hour. 0 means that CPU time has no price.
             */
            core_hour: number;
            /** @description The currency of the prices, as a code such as `USD`. */
            currency: string;
            /**
             * Format: double
             * @description The price of one GiB of memory for one hour. 0 means that memory has no price.
             */
            gib_hour: number;
            /** @description The prices formatted for display: `$0.0425 per core-hour`. Empty if nothing has a price. */
            text: string;
        };
        /**
         * @description Whether pushed profiles were refused, dropped or stored. `refused`: The push failed. `dropped`: The push succeeded, but the profiles were not stored. `stored`: The profiles were stored, but the server changed them or left parts out.
         * @enum {string}
         */
        PushOutcome: "refused" | "dropped" | "stored";
        /** @description The parameters for creating or updating a tenant or token. Unknown parameters are ignored. */
        PutParameters: {
            /** @description If true, updating a tenant keeps the current value of each setting that the request body omits. Updating a token keeps its expiry time. */
            keep?: boolean;
        };
        QueryList: {
            /** @description The queries that are queued or running, the oldest first, and then the recently slow ones, the newest first. */
            queries: components["schemas"]["ListedQuery"][];
            /** @description The queriers whose queries are missing from the list, each with the reason. */
            unanswered: string[];
        };
        QueryListParameters: {
            /** @description Lists only the queries that read this tenant. */
            tenant?: string | null;
        };
        /** @description How much of its `monthly_quota_bytes` a tenant has used. */
        Quota: {
            /** Format: uint64 */
            limit_bytes: number;
            /**
             * Format: int64
             * @description The end of the month, in Unix milliseconds.
             */
            resets_at_ms: number;
            state: components["schemas"]["QuotaState"];
            /** Format: uint64 */
            used_bytes: number;
        };
        /**
         * @description `warning` from 80 % of the quota on, and `exhausted` while pushes are refused.
         * @enum {string}
         */
        QuotaState: "ok" | "warning" | "exhausted";
        /** @description One difference between the last minutes and the baseline. */
        RankedChange: {
            /**
             * Format: double
             * @description The cost of `function` per pod in the baseline. For more work or a fall, it is the cost of all code.
             */
            before: number;
            /** @description The frame of `path` that decides. */
            function: string;
            /** @description What has happened. */
            kind: components["schemas"]["RankedChangeKind"];
            /**
             * Format: double
             * @description The same cost in the last minutes.
             */
            now: number;
            /** @description Up to four frames: where the request entered, `function`, and where the cost is spent. Empty if the change is not about code. */
            path: string[];
            /** @description The costliest line of `function`, if that is the service's own code. */
            place?: components["schemas"]["Place"] | null;
            /**
             * Format: uint
             * @description The number of these pods.
             */
            pod_count: number;
            /** @description Up to three of the pods that have the change. Empty if it is about the whole service. */
            pods: string[];
            /**
             * Format: int64
             * @description The start of the minute in which it began, if that is known.
             */
            since_ms?: number | null;
            /** @description The change in one line of plain text, without its time. */
            text?: string;
            /** @description The display name of the kind of measurement. */
            title: string;
            /** @description A reference to the profiles that show it. */
            to: components["schemas"]["Destination"];
            /** @description The unit of the costs, such as `cores`. */
            unit: string;
            /** @description For a deploy, the version of the new pods, if it is a new one. */
            version?: string;
        };
        /**
         * @description What has happened. `rise`: A call path costs more. `more_work`: Most code costs more, as with more traffic. `collector`: The garbage collector costs more. `fall`: The cost of all code has fallen. `silence`: The service or some pods no longer send profiles. `restart`: Processes have restarted. `interruption`: The profiles of some pods were interrupted. The processes may have restarted, or their pushes may have failed. `deploy`: New pods have replaced others.
         * @enum {string}
         */
        RankedChangeKind: "rise" | "more_work" | "collector" | "fall" | "silence" | "restart" | "interruption" | "deploy";
        /** @description The rate, average or sum of all selected profiles, or of one group of them in a group-by query. */
        Reading: {
            /**
             * Format: double
             * @description The amount in the currency of the prices, not rounded. A saving is negative.
             */
            cost_per_year?: number;
            /** @description The amount with two significant digits: `$740`. */
            cost_per_year_text?: string;
            /**
             * Format: int64
             * @description When the first profile began, in Unix milliseconds. It is 0 if there are no profiles.
             */
            first_ms: number;
            /**
             * Format: int64
             * @description When the last profile began, in Unix milliseconds. It is 0 if there are no profiles.
             */
            last_ms: number;
            /** @description Whether `value` is a rate, an average or a sum. */
            measure: components["schemas"]["Measure"];
            /**
             * Format: double
             * @description The rate, average or sum per process. A rate counts only the time in which the process ran.
             */
            per_process: number;
            /**
             * Format: double
             * @description The average number of processes that ran at once during `seconds`.
             */
            processes: number;
            /**
             * Format: uint64
             * @description The number of pushed profiles. For a group, this includes the profiles of the group's processes that have no samples of the group.
             */
            profiles: number;
            /**
             * Format: double
             * @description How many seconds of the range the profiles cover.
             */
            seconds: number;
            /**
             * Format: int64
             * @description The exact sum of the profiles' sample values, as they are stored.
             */
            sum: number;
            /** @description `value` formatted for display. */
            text: string;
            /**
             * Format: double
             * @description The rate, average or sum of all processes added together. For example, it is 6 GiB if three processes each use 2 GiB on average.
             */
            together: number;
            /**
             * Format: double
             * @description The main number to show. A rate or a sum is that of all processes together. An average, such as memory in use, is per process.
             */
            value: number;
            /** @description The unit of `value`, such as `cores`, `bytes/s` or `bytes`. */
            value_unit: string;
        };
        /** @description The parameters that restrict a query to some of the samples. */
        ReadingsParameters: {
            /** @description Whether functions are sorted by their self value (`self`) or their total (`total`). */
            by?: string;
            /** @description Keeps only the stacks that begin with these functions, starting at the root. */
            callSite?: string[];
            /**
             * Format: uint32
             * @description Maximum number of levels in the trees of callers and callees, which you request with `include`.
             */
            depth?: number;
            /** @description The start of the range. Default: an hour before `until`. */
            from?: string;
            /** @description The exact names of the functions to list. You must name a function if you request `callers` or `lines` with `include`. If you request `callees` without naming a function, you get the whole call tree. */
            function?: string[];
            groupBy?: string[];
            /** @description The optional parts to include in the report. Repeat the parameter, or separate the parts with commas. */
            include?: components["schemas"]["Part"][];
            /**
             * Format: uint32
             * @description Maximum number of rows in each table: 100 by default, at most 100,000.
             */
            limit?: number;
            /**
             * Format: uint32
             * @description Maximum number of nodes in the trees that you request with `include`: `callers`, `callees` and `tree`. Like `depth`, this limit only omits nodes, and never changes the values of the listed nodes.
             */
            maxNodes?: number;
            profileId?: string[];
            /** @description The profiles to read, as `type{selector}`. The type is a profile type ID, a part of such an ID, or a short name such as `memory`. If you omit the type and only one kind of profile exists, that kind is used. Otherwise the default is `cpu` or `wall`. */
            query?: string;
            /** @description A regular expression that must match the whole name of a function. Use it instead of `function`. */
            regex?: string;
            /** @description Keeps only the samples of these spans. If you select spans or traces, the response has sums instead of rates. */
            spanId?: string[];
            /** @description Filters that select stacks or hide stack frames, such as `focus=MATCH` or `hide=MATCH`. The response repeats them, so that a client can verify that they were applied. */
            stacks?: string[];
            /** @description The time between two points, in seconds or as a duration such as `15s`. A series may have at most 11,000 points. The series of all groups or functions may have at most 2,000,000 values together. */
            step?: string;
            traceId?: string[];
            /** @description The end of the range. Default: now. */
            until?: string;
        };
        /** @description The record of what a finished delete request has removed, and of what it could not remove. */
        Receipt: {
            /**
             * Format: uint64
             * @description The number of blocks that contained matching rows.
             */
            blocks: number;
            /**
             * Format: uint64
             * @description The number of bytes by which the rewritten blocks shrank.
             */
            bytes: number;
            /**
             * Format: int64
             * @description When the last stored copy of the deleted profiles was removed, in Unix milliseconds.
             */
            done_at_ms: number;
            /** Format: uint32 */
            format: number;
            id: string;
            /** @description A description of everything that is still stored: the data in `remaining`, and copies that the object store retains. */
            kept?: string | null;
            /** Format: uint64 */
            profiles: number;
            /** @description Data that may match the delete request, but could not be removed. */
            remaining?: components["schemas"]["Remaining"] | null;
            /**
             * Format: int64
             * @description When the delete request was accepted, in Unix milliseconds.
             */
            requested_at_ms: number;
            /**
             * Format: int64
             * @description The time from which queries no longer returned the deleted profiles, in Unix milliseconds.
             */
            rewritten_at_ms: number;
            /** Format: uint64 */
            samples: number;
        };
        /** @description What one receiver has answered. */
        ReceiverAnswer: {
            /** @description The status and the start of the body, or why there is no response. */
            answer: string;
            is_accepted: boolean;
            /** @description The receiver's name, with the number of the URL if it has several. */
            receiver: string;
        };
        /** @description What the tenant's receivers have answered to a test message. */
        ReceiverTest: {
            /** @description One entry for each receiver, or for each of its replicas. */
            receivers: components["schemas"]["ReceiverAnswer"][];
        };
        /** @description A record of pushed profiles that the server refused, dropped or changed, with the time and the reason. */
        Refusal: {
            /** Format: uint64 */
            bytes: number;
            message: string;
            /** Format: uint64 */
            profiles: number;
            /** @description The reason, as in the metric `flamelake_discarded_profiles_total`. */
            reason: string;
            service_name: string;
            /** Format: int64 */
            time_ms: number;
        };
        RefusalList: {
            /** @description The last 100 cases in which profiles were refused, dropped or changed, newest first. */
            discarded: components["schemas"]["Refusal"][];
            /**
             * Format: uint
             * @description The number of distributors that did not respond. Their refusals are missing from the lists.
             */
            distributors_missing?: number;
            /** @description The refusals of the last hour, summarised by service and reason, newest first. */
            recent: components["schemas"]["RefusalSummary"][];
        };
        /** @description A summary of one service's recently refused profiles that have the same reason. The time and the message are those of the latest refusal. */
        RefusalSummary: {
            message: string;
            outcome: components["schemas"]["PushOutcome"];
            /** Format: uint64 */
            profiles: number;
            reason: string;
            remedy: string;
            /** @description The service that sent the profiles. Empty if the server could not determine it. */
            service_name: string;
            /** Format: int64 */
            time_ms: number;
        };
        RefusedSender: {
            address: string;
            /** Format: int64 */
            last_at_ms: number;
            reason: string;
            /** Format: uint64 */
            requests: number;
            tenant: string;
            token: string;
        };
        /** @description A release of a service, which is detected as a new value of its version label. */
        Release: {
            /** @description The verdict in each environment that the release has reached. */
            environments: components["schemas"]["EnvironmentVerdict"][];
            /** @description The selectors and time ranges of the baseline and the candidate, if they were compared. They apply to the first of `profile_types`. */
            evidence: components["schemas"]["Evidence"] | null;
            /** @description The regression, if the verdict is `fail`. */
            finding: components["schemas"]["Finding"] | null;
            /** @description Whether this is the first version that the server knows of the service, so that there was nothing to judge. Lists for people leave it out. */
            is_first_version?: boolean;
            /** @description The verdict in Markdown, for a comment on a pull request. It is only filled if the request names a version. */
            markdown: string;
            /** @description The version that this release was compared with. Empty if it was not compared. */
            previous_version: string;
            /** @description The IDs of the profile types that were compared. */
            profile_types: string[];
            /** @description One sentence of plain text: the regression, what was compared, why the release was not judged, or what it is waiting for. */
            reason: string;
            /** @description The value of `service_name`. */
            service: string;
            /**
             * Format: int64
             * @description When the release's first profile was taken.
             */
            since_ms: number;
            /** @description The tenant of the release. It is set only if the request is for several tenants, or for a pattern. */
            tenant?: string;
            /** @description The verdict on the release across all environments. */
            verdict: components["schemas"]["Verdict"];
            /** @description The value of the version label. */
            version: string;
            /** @description The name of the version label. */
            version_label: string;
        };
        /** @description The verdict on the candidate of a comparison. It fails if there is a regression, and then names the function that explains it best. It passes if the candidate is a new version without regressions. */
        ReleaseJudgement: {
            /** @description A description of the additional cost, written to follow the name of the function in a sentence. */
            detail: string;
            /** @description The names of the functions that cost more but are not regressions. `Comparison::excused` gives the reasons. */
            explained: string[];
            /** @description The likely cause of the additional cost. */
            explanation: components["schemas"]["Explanation"];
            /** @description The function that best explains the regression. Empty if the verdict is `pass`. */
            function: string;
            /**
             * Format: double
             * @description The additional cost as a fraction of the baseline's total.
             */
            growth: number;
            /** @description `pass` or `fail`. */
            verdict: components["schemas"]["Verdict"];
        };
        /** @description The response of `GET /api/v1/releases?service=&version=&limit=`.  If the request names a service and a version, the list has exactly one entry. For a version that the server has not seen, the entry is `pending`. It is `not_judged` instead if the service has no version label, or is not checked for findings in the background. */
        ReleaseList: {
            /** @description The newest release comes first. */
            releases: components["schemas"]["Release"][];
            /**
             * Format: uint
             * @description Number of matching releases before the limit was applied.
             */
            total: number;
        };
        /** @description Data that may match a delete request, but is still stored and returned by queries. */
        Remaining: {
            /** @description Sentences that say what was kept and why. */
            reason: string;
            /** @description A second delete request that would remove the hourly sums which this request kept. An hourly sum combines an hour of profiles from many processes. The field is absent if no hourly sums were kept. */
            whole_hours?: components["schemas"]["WholeHours"] | null;
        };
        Removal: {
            /** Format: uint64 */
            bytes: number;
            /** Format: int64 */
            done_at_ms: number | null;
            /** Format: int64 */
            erase_at_ms: number;
            /**
             * Format: int64
             * @description The grace period that was last requested: the time in milliseconds during which the removal can be undone. Requesting the same period again does not move the deadline.
             */
            grace_ms: number | null;
            /** @description A note about copies of the tenant's data that the object store still retains after Flamelake has deleted the objects. */
            kept: string | null;
            /**
             * Format: uint
             * @description The number of the tenant's objects to delete from the bucket. It is set just before the deletion starts. By then, the tenant's data has been purged from the write-ahead logs, and its usage is final.
             */
            objects: number | null;
            /** Format: int64 */
            requested_at_ms: number;
            requested_by: string;
            /** @description Whether the tenant was suspended before its removal was requested. If so, undoing the removal leaves it suspended. */
            was_suspended: boolean;
        };
        Repair: {
            /** @description A description of the damage that was repaired, if there was any. */
            repaired: string | null;
        };
        /** @description The response of `/api/v1/readings`. */
        Report: {
            /** @description The call graph, with the functions and calls that `go tool pprof` would draw. */
            call_graph?: components["schemas"]["CallGraph"] | null;
            /** @description The requested function and the tree of its callees, as rows in preorder. If the request names no function, it is the whole call tree below a root named `total`. */
            callees: components["schemas"]["CallRow"][];
            /** @description The requested function and the tree of its callers, as rows in preorder. Empty if the function has no cost. */
            callers: components["schemas"]["CallRow"][];
            /**
             * Format: int64
             * @description The start of the range that was read, after the tenant's limits were applied.
             */
            from_ms: number;
            /** @description The functions, costliest first. */
            functions: components["schemas"]["FunctionRow"][];
            /**
             * Format: uint
             * @description The number of functions that were found. `functions` has fewer rows if the request limits their number.
             */
            functions_found: number;
            /** @description One row for each combination of values of the `groupBy` labels, largest value first. */
            groups: components["schemas"]["GroupRow"][];
            /**
             * Format: uint
             * @description The number of groups that were found. `groups` has fewer rows if the request limits their number.
             */
            groups_found: number;
            /** @description The flame graph of all stacks read from their ends. Its first level has the self cost of each function. */
            inverted_tree?: components["schemas"]["ScaledTree"] | null;
            /** @description The cost of each source line of the requested function, sorted by file and line. */
            lines?: components["schemas"]["LineRow"][];
            /** @description Caveats that help to interpret the numbers. */
            notes: components["schemas"]["Note"][];
            /** @description The packages, costliest first. */
            packages: components["schemas"]["PackageRow"][];
            /**
             * Format: uint
             * @description The number of packages that were found. `packages` has fewer rows if the request limits their number.
             */
            packages_found: number;
            /** @description Like `series`, but for one process: each step is divided by the number of processes that ran in it. */
            per_process_series?: (number | null)[];
            /** @description The costliest source line of each function, keyed by the function's name. */
            places?: {
                [key: string]: components["schemas"]["Place"];
            };
            /** @description The prices that the costs per year assume. `null` if the measurement has no price. */
            prices?: components["schemas"]["Prices"] | null;
            /** @description The IDs of the profile types that were read. Empty if the requested kind of measurement, such as `memory`, matched no profiles. */
            profile_types: string[];
            /** @description The value of the selection from each timestamp until `step_ms` later, or `null` for a step without profiles. */
            series: (number | null)[];
            /** @description The stack filter of the request. */
            stacks?: string;
            /**
             * Format: int64
             * @description The duration of one time step of `series`, in milliseconds. It is 0 if no series was requested.
             */
            step_ms: number;
            /** @description The sum of the profiles that start in each step, or `null` for a step without profiles. */
            sums?: (number | null)[];
            /** @description The start of each time step of `series`, in Unix milliseconds. */
            timestamps: number[];
            /** @description The rate, average or sum of all selected profiles. */
            total: components["schemas"]["Reading"];
            /** @description The flame graph. */
            tree?: components["schemas"]["ScaledTree"] | null;
            /** @description The unit of all sums. */
            unit: string;
            /** @description The binaries whose frames are only addresses because debug information is missing, costliest first. They are included if functions are requested. */
            unnamed_binaries?: components["schemas"]["BinaryRow"][];
            /**
             * Format: int64
             * @description The end of the range that was read.
             */
            until_ms: number;
        };
        /** @description The response of `/api/v1/traces/ids`: the ids in a text, each in its most likely reading. */
        RequestIds: {
            /** @description The span ids, each with 16 hex digits. */
            spans: string[];
            /** @description The trace ids, each with 32 hex digits. */
            traces: string[];
        };
        /** @description A restart of a process, inferred from a sudden drop in its memory or goroutines. */
        Restart: {
            /**
             * Format: int64
             * @description When the process restarted.
             */
            at_ms: number;
            /** @description The name of the process that restarted. It consists of the values of the labels in `process_labels`, joined by `/`. */
            process: string;
        };
        RevokeParameters: {
            /** @description Identifies the token to revoke if several tokens have the same name. Give the complete list of tenants that the token may access, separated by commas. */
            tenants?: string | null;
        };
        /** @description The members of a cluster. */
        RingReport: {
            /** Format: uint64 */
            epoch: number;
            members: components["schemas"]["MemberReport"][];
            /**
             * Format: int64
             * @description The time of this response, in Unix milliseconds.
             */
            now_ms: number;
        };
        /**
         * @description A kind of work that a runtime does for a program. `garbage_collection`: Finding and freeing unused memory. `compilation`: Compiling the program while it runs. `locks`: Contending for locks.
         * @enum {string}
         */
        RuntimeWork: "garbage_collection" | "compilation" | "locks";
        /** @description How the cost of a function changed for the same work, that is, after correcting for more or fewer requests. */
        SameWork: {
            /** @description What the function would cost in the candidate with as many requests as in the baseline, formatted for display. */
            after: string;
            /**
             * Format: double
             * @description The change as an absolute amount, in the comparison's `value_unit`.
             */
            amount: number;
            /** @description The function's cost in the baseline, formatted for display. */
            before: string;
            /**
             * Format: double
             * @description The change as a fraction of the baseline's total.
             */
            change: number;
            /**
             * Format: double
             * @description Upper bound of the confidence interval of `change`. Without a test, both bounds equal `change`.
             */
            high: number;
            /**
             * Format: double
             * @description Lower bound of the confidence interval of `change`. The interval holds for this function alone, and is not widened for testing many functions at once.
             */
            low: number;
            /**
             * Format: double
             * @description The change as a fraction of the function's cost in the baseline, or `null` if it had none.
             */
            relative: number | null;
            /** @description `amount` formatted for display, with its sign. */
            text: string;
        };
        /** @description The parameters that restrict a query to some of the samples. */
        SampleParameters: {
            /** @description Keeps only the stacks that begin with these functions, starting at the root. */
            callSite?: string[];
            profileId?: string[];
            /** @description Keeps only the samples of these spans. If you select spans or traces, the response has sums instead of rates. */
            spanId?: string[];
            /** @description Filters that select stacks or hide stack frames, such as `focus=MATCH` or `hide=MATCH`. The response repeats them, so that a client can verify that they were applied. */
            stacks?: string[];
            traceId?: string[];
        };
        /** @description A flame graph with integer values, and a factor that converts them to the same rates or averages that the tables show. */
        ScaledTree: {
            /** @description The frames of the flame graph. */
            flamebearer: components["schemas"]["Flamebearer"];
            /**
             * Format: double
             * @description The factor that turns the value of a frame into a value in `value_unit`.
             */
            scale: number;
        };
        /** @description The profiles of a selector in a time range. */
        Scope: {
            /**
             * Format: int64
             * @description The start of the time range, in Unix milliseconds.
             */
            from_ms: number;
            /** @description A display name for these profiles, such as `1.41.0`, `early` or `peers`. */
            name: string;
            /** @description A label selector, such as `{service_name="checkout",version="1.42.0"}`. */
            selector: string;
            /**
             * Format: int64
             * @description The end of the time range, in Unix milliseconds.
             */
            until_ms: number;
        };
        SenderList: {
            senders: components["schemas"]["RefusedSender"][];
        };
        /** @description The JSON body of an error response from the HTTP API. */
        ServerError: {
            /** @description The code of the Connect protocol, such as `invalid_argument`. */
            code: string;
            message?: string;
        };
        Session: {
            /**
             * Format: uint64
             * @description The lifetime of the session's token in seconds.
             */
            expires_in: number;
            token: string;
        };
        SessionRequest: {
            code: string;
            verifier: string;
        };
        ShutdownStatus: {
            prepared: boolean;
        };
        /** @description The totals of the baseline or of the candidate of a comparison. */
        Side: {
            /** @description The name under which the baseline or the candidate is displayed, such as its version. It may be empty. */
            name: string;
            /**
             * Format: uint
             * @description Number of profiles.
             */
            profiles: number;
            /** @description The cost of these profiles as a rate (such as CPU cores) or as an average (such as bytes in use). */
            reading: components["schemas"]["Reading"];
            /** @description `value` formatted for display. */
            text: string;
            /**
             * Format: int64
             * @description The sum of all sample values. It wraps around on overflow.
             */
            total: number;
            /**
             * Format: double
             * @description The cost that was compared. It is that of all processes together, unless the comparison has `per_process` or `per_profile` set.
             */
            value: number;
        };
        /** @description Selects the profiles of either the baseline or the candidate of a comparison. */
        SideRequest: {
            from: components["schemas"]["Moment"];
            /** @description Further time ranges to include, after the one given by `from` and `until`. Ranges must not overlap, and at most 400 are allowed in all. The limit on a query's length applies to each range separately, so you can compare a longer period in pieces. */
            more?: components["schemas"]["TimeRange"][];
            /** @description Overrides the request's `profile_type` for only the baseline or only the candidate. Both profile types must have the same unit. */
            profile_type?: string | null;
            /** @description A label selector such as `{version="1"}`. Empty selects all profiles. */
            query?: string;
            /** @description The end of the range. Default: now. */
            until?: components["schemas"]["Moment"] | null;
        };
        /** @description The largest growth of a function's cost that may be a regression, but that the profiles do not prove to be one. */
        Suspicion: {
            /** @description The likely cause of the growth. */
            explanation: components["schemas"]["Explanation"];
            /** @description The function whose cost grew. */
            function: string;
            /**
             * Format: double
             * @description The growth as a fraction of the baseline's total cost. It is corrected for more or fewer requests, unless the comparison's `work_change` is `null`.
             */
            growth: number;
            /** @description Whether there were enough profiles for a test. */
            is_tested: boolean;
            /**
             * Format: double
             * @description How many times as many profiles would be needed to confirm or dismiss the growth. `null` if the growth was not tested, or if more profiles would not help.
             */
            profiles_factor: number | null;
            /** @description The growth formatted for display. */
            text: string;
        };
        Tenant: {
            /** Format: uint64 */
            bytes_today: number;
            /**
             * Format: int64
             * @description The milliseconds that remain until the tenant's removal can no longer be undone, by the server's clock.
             */
            grace_left_ms: number | null;
            /**
             * Format: uint64
             * @description How many earlier tenants had this name and were removed. 0 for the first tenant with this name.
             */
            life: number;
            limits: components["schemas"]["Limit"][];
            /** Format: uint64 */
            max_stored_bytes: number;
            /**
             * Format: uint64
             * @description 0 if the tenant has no quota.
             */
            monthly_quota_bytes: number;
            /** @description The name of the tenant's plan, or empty. */
            plan: string;
            /** Format: uint64 */
            profiles_today: number;
            /** Format: uint64 */
            queries_today: number;
            /**
             * Format: uint64
             * @description The bytes that count towards the quota in this month. It is known only for a tenant that has a quota and has pushed recently.
             */
            quota_used_bytes: number | null;
            /** @description The reason why a push was refused in the last few minutes, or empty. */
            refused_now: string;
            /** Format: uint64 */
            refused_today: number;
            /** @description The status of the tenant's removal. After the removal has finished, this field still records what was deleted. */
            removal: components["schemas"]["Removal"] | null;
            /** Format: uint64 */
            retention_seconds: number;
            state: components["schemas"]["TenantState"];
            /** Format: uint64 */
            stored_bytes: number | null;
            tenant: string;
            title: string;
        };
        TenantList: {
            tenants: components["schemas"]["TenantRow"][];
        };
        TenantPatch: {
            /** @description The limits to change, keyed by their names in the configuration section `overrides`. `null` removes a limit. */
            limits?: {
                [key: string]: unknown;
            };
            /** @description The name of the tenant's plan. An empty name takes the plan away. */
            plan?: string | null;
            title?: string | null;
        };
        TenantRow: {
            /** Format: uint64 */
            bytes_today: number;
            /**
             * Format: uint64
             * @description How many earlier tenants had this name and were removed. 0 for the first tenant with this name.
             */
            life: number;
            /** Format: uint64 */
            max_stored_bytes: number;
            /**
             * Format: uint64
             * @description 0 if the tenant has no quota.
             */
            monthly_quota_bytes: number;
            /** @description The name of the tenant's plan, or empty. */
            plan: string;
            /** Format: uint64 */
            profiles_today: number;
            /** Format: uint64 */
            queries_today: number;
            /**
             * Format: uint64
             * @description The bytes that count towards the quota in this month. It is known only for a tenant that has a quota and has pushed recently.
             */
            quota_used_bytes: number | null;
            /** @description The reason why a push was refused in the last few minutes, or empty. */
            refused_now: string;
            /** Format: uint64 */
            refused_today: number;
            /** @description The status of the tenant's removal. After the removal has finished, this field still records what was deleted. */
            removal: components["schemas"]["Removal"] | null;
            /** Format: uint64 */
            retention_seconds: number;
            state: components["schemas"]["TenantState"];
            /** Format: uint64 */
            stored_bytes: number | null;
            tenant: string;
            title: string;
        };
        /**
         * @description The state of a tenant, ordered from fully working to removed. `removing`: The tenant is scheduled for removal, which can still be undone.
         * @enum {string}
         */
        TenantState: "active" | "suspended" | "erasing" | "removed" | "removing";
        TimeRange: {
            from: components["schemas"]["Moment"];
            until: components["schemas"]["Moment"];
        };
        Token: {
            /** Format: int64 */
            created_at_ms?: number;
            /** @description Who created the token. It is absent for tokens in the file, and for those from before release 0.9.0. */
            created_by?: string;
            /** Format: int64 */
            expires_at_ms?: number | null;
            name: string;
            /** Format: int64 */
            revoked_at_ms?: number | null;
            rights: string[];
            /** @description Where the token is defined: `api` or `file`. */
            source: string;
            /** @description `valid`, `expired` or `revoked`. */
            state: string;
            tenants: string[];
        };
        TokenList: {
            tokens: components["schemas"]["ListedToken"][];
        };
        TokenRequest: {
            /** Format: int64 */
            expires_at_ms?: number | null;
            /** @description The permissions of the token: `push`, `query`, `delete`, `write-settings` or `admin`. */
            rights: string[];
            /** @description The SHA-256 hash of the token, if the caller has generated the token itself. */
            sha256?: string | null;
            /** @description The tenants that the token may access. `*` means all tenants. */
            tenants: string[];
        };
        /**
         * @description The category of a kind of measurement. An overview lists the topics in this order. `cpu`: Time on a CPU. `waiting`: Time other than CPU time: waiting for locks, channels or I/O, and wall-clock time. `allocations`: Memory that was allocated. `memory`: Memory in use. `goroutines`: The number of goroutines. `other`: Anything else.
         * @enum {string}
         */
        Topic: "cpu" | "waiting" | "allocations" | "memory" | "goroutines" | "other";
        /** @description The samples of a request in one endpoint of one pod, for one kind of measurement. */
        TracePart: {
            /** @description The endpoint of the samples. It can be empty. */
            endpoint: string;
            /**
             * Format: int64
             * @description When the first profile with such samples began.
             */
            first_ms: number;
            /** @description The costliest functions of the service's own code, as opposed to libraries and the runtime. */
            functions: components["schemas"]["PlacedFunction"][];
            /** @description The pod in which the samples were taken. It can be empty. */
            pod: string;
            /** @description The span to which the samples belong. It can be empty. */
            span_id: string;
            /** @description The sum of the samples, formatted for display. */
            text: string;
            /** @description The display name of the kind of measurement. */
            title: string;
            /** @description A reference to the profiles with these samples. */
            to: components["schemas"]["Destination"];
            /** @description The unit of the values in `functions`, such as `nanoseconds`. */
            value_unit: string;
        };
        /** @description The response of `/api/v1/traces`. */
        TraceReport: {
            /** @description The services among those examined that do not record waiting time. */
            missing: components["schemas"]["MissingKind"][];
            /** @description Caveats that help to interpret the result. */
            notes: components["schemas"]["Note"][];
            /** @description The samples of the request, with one entry per service and kind of measurement. Entries for CPU time come first. Within a kind, the largest entry comes first. */
            parts: components["schemas"]["TracePart"][];
            /** @description The requested span. Empty if a trace was requested. */
            span_id: string;
            /** @description A summary of the samples, or the reason why none were found. */
            summary: string;
            /** @description The requested trace, or the trace of the requested span. Empty if it is unknown. */
            trace_id: string;
            /** @description What the pods that served the request were waiting for during the request. If the request has no samples, this lists what the services waited for in the whole range. */
            waits: components["schemas"]["Lead"][];
        };
        /**
         * @description What is wrong with a service. `cost`: Code takes more time, or allocates more. `waiting`: Code waits more. `holding`: Code holds more memory or goroutines. `restarts`: Processes keep restarting, or their profiles keep breaking off. `silence`: The service sends nothing. `fall`: The service does almost nothing.
         * @enum {string}
         */
        TroubleKind: "cost" | "waiting" | "holding" | "restarts" | "silence" | "fall";
        /** @description A function that could not be tested because there are too few profiles. */
        UntestedFunction: {
            /**
             * Format: double
             * @description The function's share of the baseline's total.
             */
            baseline: number;
            /**
             * Format: double
             * @description The function's share of the candidate's total.
             */
            candidate: number;
            /** @description Name of the function. */
            function: string;
            /** @description A sentence that explains why the function was not tested. */
            reason: string;
            /** @description The change of the function's cost after correcting for more or fewer requests. It is untested, so it may be due to chance. */
            same_work: components["schemas"]["SameWork"];
        };
        UsageReport: {
            /**
             * Format: int64
             * @description When the month was closed, in Unix milliseconds. The rows of a closed month never change.
             */
            closed_at_ms?: number | null;
            /** @description The tenant's limits. They are included only if the request names one tenant. */
            limits?: components["schemas"]["Limit"][] | null;
            /** @description Whether the caller is an operator, who may request an exact count. */
            may_recount: boolean;
            month: string;
            /** @description The tenant's plan. It is included only if the request names one tenant. */
            plan?: string | null;
            /** @description The tenant's quota. It is included only if the request names one tenant and the current month. */
            quota?: components["schemas"]["Quota"] | null;
            rows: components["schemas"]["UsageRow"][];
        };
        /** @description The usage counters of one service. Usage that belongs to no single service is listed under an empty service name. */
        UsageRow: {
            /**
             * Format: uint64
             * @description The uncompressed size of these profiles, including their labels.
             */
            bytes: number;
            day?: string | null;
            /** @description Whether `bytes` is an estimate. It is whenever `profiles` is, and also for profiles from before storage format 4. */
            is_bytes_estimate: boolean;
            /** @description Whether the row belongs to a removed tenant whose name is now used by a new tenant. */
            is_earlier_life: boolean;
            /** @description Whether `profiles` is an estimate. It is an estimate if some pushes have not yet been counted in stored blocks, or if their block is damaged. */
            is_estimate: boolean;
            /** @description The time and the reason of the most recent push that was refused. */
            last_refusal?: [
                [
                    number,
                    string
                ],
                [
                    number,
                    string
                ]
            ] | null;
            /**
             * Format: uint64
             * @description The size of the `late_profiles`, which is a part of `bytes`.
             */
            late_bytes: number;
            /**
             * Format: uint64
             * @description The part of `profiles` that belongs to closed months, but was not on their statements.
             */
            late_profiles: number;
            /**
             * Format: uint64
             * @description How many earlier tenants had this name and were removed. 0 for the first tenant with this name.
             */
            life: number;
            /**
             * Format: uint64
             * @description The number of stored profiles. While it is an estimate, it includes retries.
             */
            profiles: number;
            /**
             * Format: uint64
             * @description The number of queries from clients.
             */
            queries: number;
            /**
             * Format: uint64
             * @description The total duration of the queries.
             */
            query_ms: number;
            /**
             * Format: uint64
             * @description The number of stored rows that the queries read. A row is a sample or a profile.
             */
            query_rows: number;
            /** @description Profiles that were not stored, by reason. */
            refused: {
                [key: string]: number;
            };
            service?: string | null;
            /**
             * Format: uint64
             * @description The stored bytes of each day, added up over the days. For example, 10 GB that are stored for 3 days count as 30 GB-days.
             */
            stored_byte_days: number;
            /**
             * Format: uint64
             * @description The size of the stored data when it was last measured.
             */
            stored_bytes: number;
            tenant: string;
        };
        /**
         * @description The result of checking a release for regressions. `pending`: The release does not have enough profiles for a verdict yet. This is the only provisional verdict. Any other verdict changes only if the time range is checked again, or if the release reaches another environment. `pass`: No function costs clearly more than before, after correcting for more or fewer requests. `fail`: The release has a regression. `not_judged`: The release cannot be compared with the version before it, or a regression is neither proven nor ruled out.
         * @enum {string}
         */
        Verdict: "pending" | "pass" | "fail" | "not_judged";
        /** @description One well-known way in which a service wastes CPU time, such as compiling regular expressions repeatedly. */
        Waste: {
            /** @description The functions of the service's own code (not libraries) that are closest to the wasteful calls, costliest first. Empty if the profiles show none. */
            callers: components["schemas"]["Caller"][];
            /**
             * Format: double
             * @description The cores that the matched functions use.
             */
            cores: number;
            /** @description The costliest function of the runtime or library that the rule matched. A flame graph can be searched for it. */
            function: string;
            /** @description How to fix the waste, in two sentences. */
            remedy: string;
            /** @description The name of the rule, which never changes: `regexp-compile`. */
            rule: string;
            /**
             * Format: double
             * @description The share of the matched functions in the service's CPU time, from 0 to 1.
             */
            share: number;
            /** @description What the service does, as a phrase that follows the service's name: `compiles regular expressions`. */
            title: string;
        };
        /** @description The selector and the time range for a second delete request, which removes the hourly sums that the first request kept. An hourly sum combines an hour of profiles from many processes. Removing it therefore also removes data that the first request did not match. */
        WholeHours: {
            /**
             * Format: int64
             * @description The inclusive end in Unix milliseconds.
             */
            end: number;
            /** @description A label selector that matches only hourly sums, and no individual profiles. An hourly sum combines an hour of profiles from many processes. */
            selector: string;
            /**
             * Format: int64
             * @description The inclusive start in Unix milliseconds.
             */
            start: number;
        };
        /** @description An estimate of how many more or fewer requests or jobs the candidate handled than the baseline. It is derived from the functions whose costs all changed by the same factor. */
        WorkChange: {
            /**
             * Format: double
             * @description The estimated relative change: 0.2 means 20 % more requests or jobs than in the baseline.
             */
            change: number;
            /**
             * Format: double
             * @description Upper bound of the confidence interval of `change`.
             */
            high: number;
            /**
             * Format: double
             * @description Lower bound of the confidence interval of `change`. The interval allows for machines that differ in speed.
             */
            low: number;
        };
        "adhocprofiles.v1.AdHocProfilesDeleteRequest": {
            id?: string;
        };
        "adhocprofiles.v1.AdHocProfilesDeleteResponse": Record<string, never>;
        "adhocprofiles.v1.AdHocProfilesDiffRequest": {
            leftId?: string;
            maxNodes?: string | number;
            profileType?: string;
            rightId?: string;
            stacks?: string;
        };
        "adhocprofiles.v1.AdHocProfilesDiffResponse": {
            flamebearerProfile?: string;
            profileType?: string;
            profileTypes?: string[];
            stacks?: string;
        };
        "adhocprofiles.v1.AdHocProfilesGetRequest": {
            id?: string;
            inverted?: boolean;
            maxNodes?: string | number;
            profileType?: string;
            stacks?: string;
            withCallGraph?: boolean;
        };
        "adhocprofiles.v1.AdHocProfilesGetResponse": {
            callGraph?: string;
            flamebearerProfile?: string;
            id?: string;
            name?: string;
            notes?: string[];
            profileType?: string;
            profileTypes?: string[];
            stacks?: string;
            uploadedAt?: string | number;
        };
        "adhocprofiles.v1.AdHocProfilesListRequest": Record<string, never>;
        "adhocprofiles.v1.AdHocProfilesListResponse": {
            profiles?: components["schemas"]["adhocprofiles.v1.AdHocProfilesProfileMetadata"][];
        };
        "adhocprofiles.v1.AdHocProfilesProfileMetadata": {
            id?: string;
            name?: string;
            uploadedAt?: string | number;
        };
        "adhocprofiles.v1.AdHocProfilesUploadRequest": {
            maxNodes?: string | number;
            name?: string;
            profile?: string;
        };
        "capabilities.v1.FeatureFlag": {
            description?: string;
            documentationUrl?: string;
            enabled?: boolean;
            name?: string;
        };
        "capabilities.v1.GetFeatureFlagsRequest": Record<string, never>;
        "capabilities.v1.GetFeatureFlagsResponse": {
            featureFlags?: components["schemas"]["capabilities.v1.FeatureFlag"][];
        };
        "debuginfo.v1alpha1.DeleteDebuginfoRequest": {
            gnuBuildId?: string;
        };
        "debuginfo.v1alpha1.DeleteDebuginfoResponse": Record<string, never>;
        "debuginfo.v1alpha1.FileMetadata": {
            gnuBuildId?: string;
            goBuildId?: string;
            name?: string;
            otelFileId?: string;
            type?: components["schemas"]["debuginfo.v1alpha1.FileMetadata.Type"];
        };
        /** @enum {string} */
        "debuginfo.v1alpha1.FileMetadata.Type": "TYPE_UNSPECIFIED" | "TYPE_EXECUTABLE_FULL" | "TYPE_EXECUTABLE_NO_TEXT";
        "debuginfo.v1alpha1.ListDebuginfoRequest": Record<string, never>;
        "debuginfo.v1alpha1.ListDebuginfoResponse": {
            object?: components["schemas"]["debuginfo.v1alpha1.ObjectMetadata"][];
        };
        "debuginfo.v1alpha1.ObjectMetadata": {
            file?: components["schemas"]["debuginfo.v1alpha1.FileMetadata"];
            finishedAt?: components["schemas"]["google.protobuf.Timestamp"];
            isUsed?: boolean;
            note?: string;
            sizeBytes?: string | number;
            startedAt?: components["schemas"]["google.protobuf.Timestamp"];
            state?: components["schemas"]["debuginfo.v1alpha1.ObjectMetadata.State"];
        };
        /** @enum {string} */
        "debuginfo.v1alpha1.ObjectMetadata.State": "STATE_UPLOADING" | "STATE_UPLOADED";
        "debuginfo.v1alpha1.ShouldInitiateUploadRequest": {
            file?: components["schemas"]["debuginfo.v1alpha1.FileMetadata"];
        };
        "debuginfo.v1alpha1.ShouldInitiateUploadResponse": {
            reason?: string;
            shouldInitiateUpload?: boolean;
        };
        "debuginfo.v1alpha1.UploadFinishedRequest": {
            gnuBuildId?: string;
        };
        "debuginfo.v1alpha1.UploadFinishedResponse": Record<string, never>;
        "google.api.HttpBody": {
            contentType?: string;
            data?: string;
            extensions?: components["schemas"]["google.protobuf.Any"][];
        };
        "google.protobuf.Any": {
            typeUrl?: string;
            value?: string;
        };
        /** Format: date-time */
        "google.protobuf.Timestamp": string;
        "google.v1.Function": {
            filename?: string | number;
            id?: string | number;
            name?: string | number;
            startLine?: string | number;
            systemName?: string | number;
        };
        "google.v1.Label": {
            key?: string | number;
            num?: string | number;
            numUnit?: string | number;
            str?: string | number;
        };
        "google.v1.Line": {
            functionId?: string | number;
            line?: string | number;
        };
        "google.v1.Location": {
            address?: string | number;
            id?: string | number;
            isFolded?: boolean;
            line?: components["schemas"]["google.v1.Line"][];
            mappingId?: string | number;
        };
        "google.v1.Mapping": {
            buildId?: string | number;
            fileOffset?: string | number;
            filename?: string | number;
            hasFilenames?: boolean;
            hasFunctions?: boolean;
            hasInlineFrames?: boolean;
            hasLineNumbers?: boolean;
            id?: string | number;
            memoryLimit?: string | number;
            memoryStart?: string | number;
        };
        "google.v1.Profile": {
            comment?: (string | number)[];
            defaultSampleType?: string | number;
            dropFrames?: string | number;
            durationNanos?: string | number;
            function?: components["schemas"]["google.v1.Function"][];
            keepFrames?: string | number;
            location?: components["schemas"]["google.v1.Location"][];
            mapping?: components["schemas"]["google.v1.Mapping"][];
            period?: string | number;
            periodType?: components["schemas"]["google.v1.ValueType"];
            sample?: components["schemas"]["google.v1.Sample"][];
            sampleType?: components["schemas"]["google.v1.ValueType"][];
            stringTable?: string[];
            timeNanos?: string | number;
        };
        "google.v1.Sample": {
            label?: components["schemas"]["google.v1.Label"][];
            locationId?: (string | number)[];
            value?: (string | number)[];
        };
        "google.v1.ValueType": {
            type?: string | number;
            unit?: string | number;
        };
        "push.v1.PushRequest": {
            series?: components["schemas"]["push.v1.RawProfileSeries"][];
        };
        "push.v1.PushResponse": Record<string, never>;
        "push.v1.RawProfileSeries": {
            annotations?: components["schemas"]["types.v1.ProfileAnnotation"][];
            labels?: components["schemas"]["types.v1.LabelPair"][];
            samples?: components["schemas"]["push.v1.RawSample"][];
        };
        "push.v1.RawSample": {
            ID?: string;
            rawProfile?: string;
        };
        "querier.v1.AnalyzeQueryRequest": {
            end?: string | number;
            query?: string;
            start?: string | number;
        };
        "querier.v1.AnalyzeQueryResponse": {
            queryImpact?: components["schemas"]["querier.v1.QueryImpact"];
            queryScopes?: components["schemas"]["querier.v1.QueryScope"][];
        };
        "querier.v1.AsyncQueryRequest": {
            requestId?: string;
            type?: components["schemas"]["querier.v1.AsyncQueryType"];
        };
        "querier.v1.AsyncQueryResponse": {
            errorMessage?: string;
            requestId?: string;
            status?: components["schemas"]["querier.v1.AsyncQueryStatus"];
        };
        /** @enum {string} */
        "querier.v1.AsyncQueryStatus": "ASYNC_QUERY_STATUS_UNKNOWN" | "ASYNC_QUERY_STATUS_IN_PROGRESS" | "ASYNC_QUERY_STATUS_SUCCESS" | "ASYNC_QUERY_STATUS_FAILURE";
        /** @enum {string} */
        "querier.v1.AsyncQueryType": "ASYNC_QUERY_TYPE_DISABLED" | "ASYNC_QUERY_TYPE_FORCE";
        "querier.v1.DiffRequest": {
            left?: components["schemas"]["querier.v1.SelectMergeStacktracesRequest"];
            right?: components["schemas"]["querier.v1.SelectMergeStacktracesRequest"];
        };
        "querier.v1.DiffResponse": {
            flamegraph?: components["schemas"]["querier.v1.FlameGraphDiff"];
        };
        "querier.v1.FlameGraph": {
            levels?: components["schemas"]["querier.v1.Level"][];
            maxSelf?: string | number;
            names?: string[];
            total?: string | number;
        };
        "querier.v1.FlameGraphDiff": {
            leftTicks?: string | number;
            levels?: components["schemas"]["querier.v1.Level"][];
            maxSelf?: string | number;
            names?: string[];
            rightTicks?: string | number;
            total?: string | number;
        };
        /** @enum {string} */
        "querier.v1.HeatmapQueryType": "HEATMAP_QUERY_TYPE_UNSPECIFIED" | "HEATMAP_QUERY_TYPE_INDIVIDUAL" | "HEATMAP_QUERY_TYPE_SPAN";
        "querier.v1.Level": {
            values?: (string | number)[];
        };
        "querier.v1.PprofProfile": {
            profile?: components["schemas"]["google.v1.Profile"];
        };
        /** @enum {string} */
        "querier.v1.ProfileFormat": "PROFILE_FORMAT_UNSPECIFIED" | "PROFILE_FORMAT_FLAMEGRAPH" | "PROFILE_FORMAT_TREE" | "PROFILE_FORMAT_DOT" | "PROFILE_FORMAT_PPROF";
        "querier.v1.ProfileTypesRequest": {
            end?: string | number;
            start?: string | number;
        };
        "querier.v1.ProfileTypesResponse": {
            profileTypes?: components["schemas"]["types.v1.ProfileType"][];
        };
        "querier.v1.QueryImpact": {
            deduplicationNeeded?: boolean;
            totalBytesInTimeRange?: string | number;
            totalQueriedSeries?: string | number;
        };
        "querier.v1.QueryScope": {
            blockCount?: string | number;
            componentCount?: string | number;
            componentType?: string;
            indexBytes?: string | number;
            profileBytes?: string | number;
            profileCount?: string | number;
            sampleCount?: string | number;
            seriesCount?: string | number;
            symbolBytes?: string | number;
        };
        "querier.v1.SelectHeatmapRequest": {
            end?: string | number;
            exemplarType?: components["schemas"]["types.v1.ExemplarType"];
            groupBy?: string[];
            labelSelector?: string;
            limit?: string | number;
            profileTypeID?: string;
            queryType?: components["schemas"]["querier.v1.HeatmapQueryType"];
            start?: string | number;
            step?: number;
        };
        "querier.v1.SelectHeatmapResponse": {
            series?: components["schemas"]["types.v1.HeatmapSeries"][];
        };
        "querier.v1.SelectMergeProfileRequest": {
            end?: string | number;
            labelSelector?: string;
            maxNodes?: string | number;
            profileIdSelector?: string[];
            profileTypeID?: string;
            stackTraceSelector?: components["schemas"]["types.v1.StackTraceSelector"];
            start?: string | number;
            traceIdSelector?: string[];
        };
        "querier.v1.SelectMergeSpanProfileRequest": {
            end?: string | number;
            format?: components["schemas"]["querier.v1.ProfileFormat"];
            labelSelector?: string;
            maxNodes?: string | number;
            profileTypeID?: string;
            spanSelector?: string[];
            start?: string | number;
        };
        "querier.v1.SelectMergeSpanProfileResponse": {
            flamegraph?: components["schemas"]["querier.v1.FlameGraph"];
            tree?: string;
        };
        "querier.v1.SelectMergeStacktracesRequest": {
            async?: components["schemas"]["querier.v1.AsyncQueryRequest"];
            end?: string | number;
            format?: components["schemas"]["querier.v1.ProfileFormat"];
            labelSelector?: string;
            maxNodes?: string | number;
            profileIdSelector?: string[];
            profileTypeID?: string;
            spanSelector?: string[];
            stackTraceSelector?: components["schemas"]["types.v1.StackTraceSelector"];
            start?: string | number;
            traceIdSelector?: string[];
        };
        "querier.v1.SelectMergeStacktracesResponse": {
            async?: components["schemas"]["querier.v1.AsyncQueryResponse"];
            dot?: string;
            flamegraph?: components["schemas"]["querier.v1.FlameGraph"];
            pprof?: components["schemas"]["querier.v1.PprofProfile"];
            tree?: string;
        };
        "querier.v1.SelectSeriesRequest": {
            aggregation?: components["schemas"]["types.v1.TimeSeriesAggregationType"];
            end?: string | number;
            exemplarType?: components["schemas"]["types.v1.ExemplarType"];
            groupBy?: string[];
            labelSelector?: string;
            limit?: string | number;
            profileTypeID?: string;
            stackTraceSelector?: components["schemas"]["types.v1.StackTraceSelector"];
            start?: string | number;
            step?: number;
        };
        "querier.v1.SelectSeriesResponse": {
            series?: components["schemas"]["types.v1.Series"][];
        };
        "querier.v1.SeriesRequest": {
            end?: string | number;
            labelNames?: string[];
            matchers?: string[];
            start?: string | number;
        };
        "querier.v1.SeriesResponse": {
            labelsSet?: components["schemas"]["types.v1.Labels"][];
        };
        "settings.v1.DeleteRecordingRuleRequest": {
            id?: string;
        };
        "settings.v1.DeleteRecordingRuleResponse": Record<string, never>;
        "settings.v1.DeleteSettingsRequest": {
            name?: string;
        };
        "settings.v1.DeleteSettingsResponse": Record<string, never>;
        "settings.v1.GetRecordingRuleRequest": {
            id?: string;
        };
        "settings.v1.GetRecordingRuleResponse": {
            rule?: components["schemas"]["settings.v1.RecordingRule"];
        };
        "settings.v1.GetSettingsRequest": Record<string, never>;
        "settings.v1.GetSettingsResponse": {
            settings?: components["schemas"]["settings.v1.Setting"][];
        };
        "settings.v1.ListRecordingRulesRequest": Record<string, never>;
        "settings.v1.ListRecordingRulesResponse": {
            rules?: components["schemas"]["settings.v1.RecordingRule"][];
        };
        /** @enum {string} */
        "settings.v1.MetricType": "TOTAL";
        "settings.v1.RecordingRule": {
            externalLabels?: components["schemas"]["types.v1.LabelPair"][];
            generation?: string | number;
            groupBy?: string[];
            id?: string;
            matchers?: string[];
            metricName?: string;
            profileType?: string;
            provisioned?: boolean;
            stacktraceFilter?: components["schemas"]["settings.v1.StacktraceFilter"];
        };
        "settings.v1.SetSettingsRequest": {
            setting?: components["schemas"]["settings.v1.Setting"];
        };
        "settings.v1.SetSettingsResponse": {
            setting?: components["schemas"]["settings.v1.Setting"];
        };
        "settings.v1.Setting": {
            modifiedAt?: string | number;
            name?: string;
            value?: string;
        };
        "settings.v1.StacktraceFilter": {
            functionName?: components["schemas"]["settings.v1.StacktraceFilterFunctionName"];
        };
        "settings.v1.StacktraceFilterFunctionName": {
            functionName?: string;
            metricType?: components["schemas"]["settings.v1.MetricType"];
        };
        "settings.v1.UpsertRecordingRuleRequest": {
            externalLabels?: components["schemas"]["types.v1.LabelPair"][];
            generation?: string | number;
            groupBy?: string[];
            id?: string;
            matchers?: string[];
            metricName?: string;
            stacktraceFilter?: components["schemas"]["settings.v1.StacktraceFilter"];
        };
        "settings.v1.UpsertRecordingRuleResponse": {
            rule?: components["schemas"]["settings.v1.RecordingRule"];
        };
        "status.v1.GetBuildInfoData": {
            branch?: string;
            buildDate?: string;
            buildUser?: string;
            goVersion?: string;
            revision?: string;
            version?: string;
        };
        "status.v1.GetBuildInfoRequest": Record<string, never>;
        "status.v1.GetBuildInfoResponse": {
            data?: components["schemas"]["status.v1.GetBuildInfoData"];
            status?: string;
        };
        "status.v1.GetConfigRequest": Record<string, never>;
        "status.v1.GetConfigResponse": Record<string, never>;
        "types.v1.BlockCompaction": {
            level?: number;
            parents?: string[];
            sources?: string[];
        };
        "types.v1.BlockInfo": {
            compaction?: components["schemas"]["types.v1.BlockCompaction"];
            labels?: components["schemas"]["types.v1.LabelPair"][];
            maxTime?: string | number;
            minTime?: string | number;
            ulid?: string;
        };
        "types.v1.Exemplar": {
            labels?: components["schemas"]["types.v1.LabelPair"][];
            profileId?: string;
            spanId?: string;
            timestamp?: string | number;
            traceId?: string;
            value?: string | number;
        };
        /** @enum {string} */
        "types.v1.ExemplarType": "EXEMPLAR_TYPE_UNSPECIFIED" | "EXEMPLAR_TYPE_NONE" | "EXEMPLAR_TYPE_INDIVIDUAL" | "EXEMPLAR_TYPE_SPAN";
        "types.v1.GetProfileStatsRequest": Record<string, never>;
        "types.v1.GetProfileStatsResponse": {
            dataIngested?: boolean;
            newestProfileTime?: string | number;
            oldestProfileTime?: string | number;
        };
        "types.v1.GoPGO": {
            aggregateCallees?: boolean;
            keepLocations?: number;
        };
        "types.v1.HeatmapSeries": {
            labels?: components["schemas"]["types.v1.LabelPair"][];
            slots?: components["schemas"]["types.v1.HeatmapSlot"][];
        };
        "types.v1.HeatmapSlot": {
            counts?: number[];
            exemplars?: components["schemas"]["types.v1.Exemplar"][];
            timestamp?: string | number;
            yMin?: number[];
        };
        "types.v1.LabelNamesRequest": {
            end?: string | number;
            matchers?: string[];
            start?: string | number;
        };
        "types.v1.LabelNamesResponse": {
            names?: string[];
        };
        "types.v1.LabelPair": {
            name?: string;
            value?: string;
        };
        "types.v1.LabelValuesRequest": {
            end?: string | number;
            matchers?: string[];
            name?: string;
            start?: string | number;
        };
        "types.v1.LabelValuesResponse": {
            names?: string[];
        };
        "types.v1.Labels": {
            labels?: components["schemas"]["types.v1.LabelPair"][];
        };
        "types.v1.Location": {
            name?: string;
        };
        "types.v1.Point": {
            annotations?: components["schemas"]["types.v1.ProfileAnnotation"][];
            exemplars?: components["schemas"]["types.v1.Exemplar"][];
            timestamp?: string | number;
            value?: number;
        };
        "types.v1.ProfileAnnotation": {
            key?: string;
            value?: string;
        };
        "types.v1.ProfileType": {
            ID?: string;
            name?: string;
            periodType?: string;
            periodUnit?: string;
            sampleType?: string;
            sampleUnit?: string;
        };
        "types.v1.Series": {
            labels?: components["schemas"]["types.v1.LabelPair"][];
            points?: components["schemas"]["types.v1.Point"][];
        };
        "types.v1.StackTraceSelector": {
            callSite?: components["schemas"]["types.v1.Location"][];
            goPgo?: components["schemas"]["types.v1.GoPGO"];
        };
        /** @enum {string} */
        "types.v1.TimeSeriesAggregationType": "TIME_SERIES_AGGREGATION_TYPE_SUM" | "TIME_SERIES_AGGREGATION_TYPE_AVERAGE";
        "vcs.v1.CommitAuthor": {
            avatarURL?: string;
            login?: string;
        };
        "vcs.v1.CommitInfo": {
            URL?: string;
            author?: components["schemas"]["vcs.v1.CommitAuthor"];
            date?: string;
            message?: string;
            sha?: string;
        };
        "vcs.v1.GetCommitRequest": {
            ref?: string;
            repositoryURL?: string;
        };
        "vcs.v1.GetCommitResponse": {
            URL?: string;
            author?: components["schemas"]["vcs.v1.CommitAuthor"];
            date?: string;
            message?: string;
            sha?: string;
        };
        "vcs.v1.GetCommitsRequest": {
            refs?: string[];
            repositoryUrl?: string;
        };
        "vcs.v1.GetCommitsResponse": {
            commits?: components["schemas"]["vcs.v1.CommitInfo"][];
        };
        "vcs.v1.GetFileRequest": {
            functionName?: string;
            localPath?: string;
            ref?: string;
            repositoryURL?: string;
            rootPath?: string;
        };
        "vcs.v1.GetFileResponse": {
            URL?: string;
            content?: string;
        };
        "vcs.v1.GithubAppRequest": Record<string, never>;
        "vcs.v1.GithubAppResponse": {
            callbackURL?: string;
            clientID?: string;
        };
        "vcs.v1.GithubLoginRequest": {
            authorizationCode?: string;
        };
        "vcs.v1.GithubLoginResponse": {
            cookie?: string;
            refreshTokenExpiresAt?: string | number;
            token?: string;
            tokenExpiresAt?: string | number;
        };
        "vcs.v1.GithubRefreshRequest": Record<string, never>;
        "vcs.v1.GithubRefreshResponse": {
            cookie?: string;
            refreshTokenExpiresAt?: string | number;
            token?: string;
            tokenExpiresAt?: string | number;
        };
        "version.v1.VersionRequest": Record<string, never>;
        "version.v1.VersionResponse": {
            QuerierAPI?: string | number;
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type ActiveCount = components['schemas']['ActiveCount'];
export type AdminChange = components['schemas']['AdminChange'];
export type AdminParameters = components['schemas']['AdminParameters'];
export type AlertExplanation = components['schemas']['AlertExplanation'];
export type AlertGroup = components['schemas']['AlertGroup'];
export type AlertReceipt = components['schemas']['AlertReceipt'];
export type Amount = components['schemas']['Amount'];
export type BinaryRow = components['schemas']['BinaryRow'];
export type CallGraph = components['schemas']['CallGraph'];
export type CallGraphCall = components['schemas']['CallGraphCall'];
export type CallGraphFunction = components['schemas']['CallGraphFunction'];
export type CallRow = components['schemas']['CallRow'];
export type Caller = components['schemas']['Caller'];
export type Cardinality = components['schemas']['Cardinality'];
export type Ceiling = components['schemas']['Ceiling'];
export type Change = components['schemas']['Change'];
export type ChangeList = components['schemas']['ChangeList'];
export type ChangeRanking = components['schemas']['ChangeRanking'];
export type Checked = components['schemas']['Checked'];
export type CompactorStatus = components['schemas']['CompactorStatus'];
export type CompareRequest = components['schemas']['CompareRequest'];
export type Comparison = components['schemas']['Comparison'];
export type Cost = components['schemas']['Cost'];
export type CostList = components['schemas']['CostList'];
export type CostScope = components['schemas']['CostScope'];
export type CreatedToken = components['schemas']['CreatedToken'];
export type DeleteBody = components['schemas']['DeleteBody'];
export type DeleteList = components['schemas']['DeleteList'];
export type DeleteState = components['schemas']['DeleteState'];
export type DeleteStatus = components['schemas']['DeleteStatus'];
export type Destination = components['schemas']['Destination'];
export type Deviation = components['schemas']['Deviation'];
export type Dismissal = components['schemas']['Dismissal'];
export type Doubt = components['schemas']['Doubt'];
export type DownscaleStatus = components['schemas']['DownscaleStatus'];
export type EmptyReason = components['schemas']['EmptyReason'];
export type EndedPeriod = components['schemas']['EndedPeriod'];
export type Ending = components['schemas']['Ending'];
export type EnvironmentVerdict = components['schemas']['EnvironmentVerdict'];
export type Evidence = components['schemas']['Evidence'];
export type ExcludedBlock = components['schemas']['ExcludedBlock'];
export type Excused = components['schemas']['Excused'];
export type Explanation = components['schemas']['Explanation'];
export type ExplanationParameters = components['schemas']['ExplanationParameters'];
export type Finding = components['schemas']['Finding'];
export type FindingChart = components['schemas']['FindingChart'];
export type FindingEvent = components['schemas']['FindingEvent'];
export type FindingEventKind = components['schemas']['FindingEventKind'];
export type FindingKind = components['schemas']['FindingKind'];
export type FindingList = components['schemas']['FindingList'];
export type FindingParameters = components['schemas']['FindingParameters'];
export type FindingState = components['schemas']['FindingState'];
export type Flamebearer = components['schemas']['Flamebearer'];
export type ForgetForm = components['schemas']['ForgetForm'];
export type FunctionList = components['schemas']['FunctionList'];
export type FunctionRow = components['schemas']['FunctionRow'];
export type FunctionSearchParameters = components['schemas']['FunctionSearchParameters'];
export type FunctionShares = components['schemas']['FunctionShares'];
export type FunctionTimeline = components['schemas']['FunctionTimeline'];
export type FunctionValue = components['schemas']['FunctionValue'];
export type FunctionValues = components['schemas']['FunctionValues'];
export type GroupRow = components['schemas']['GroupRow'];
export type GroupTotals = components['schemas']['GroupTotals'];
export type Grown = components['schemas']['Grown'];
export type Harm = components['schemas']['Harm'];
export type Health = components['schemas']['Health'];
export type IndexedFunction = components['schemas']['IndexedFunction'];
export type IndexedService = components['schemas']['IndexedService'];
export type IngestResponse = components['schemas']['IngestResponse'];
export type KindCost = components['schemas']['KindCost'];
export type KindList = components['schemas']['KindList'];
export type KindOverview = components['schemas']['KindOverview'];
export type KindRow = components['schemas']['KindRow'];
export type LabelCosts = components['schemas']['LabelCosts'];
export type LabelCount = components['schemas']['LabelCount'];
export type Lead = components['schemas']['Lead'];
export type LeadKind = components['schemas']['LeadKind'];
export type Limit = components['schemas']['Limit'];
export type LimitValues = components['schemas']['LimitValues'];
export type LineRow = components['schemas']['LineRow'];
export type ListedQuery = components['schemas']['ListedQuery'];
export type ListedToken = components['schemas']['ListedToken'];
export type Mark = components['schemas']['Mark'];
export type MarkList = components['schemas']['MarkList'];
export type Measure = components['schemas']['Measure'];
export type MemberReport = components['schemas']['MemberReport'];
export type MergeStatus = components['schemas']['MergeStatus'];
export type MissingKind = components['schemas']['MissingKind'];
export type Moment = components['schemas']['Moment'];
export type MonthClosing = components['schemas']['MonthClosing'];
export type NextStep = components['schemas']['NextStep'];
export type Note = components['schemas']['Note'];
export type Objection = components['schemas']['Objection'];
export type Overview = components['schemas']['Overview'];
export type OwnReceiver = components['schemas']['OwnReceiver'];
export type OwnReceiverList = components['schemas']['OwnReceiverList'];
export type OwnReceiverRequest = components['schemas']['OwnReceiverRequest'];
export type PackageRow = components['schemas']['PackageRow'];
export type ParsedRange = components['schemas']['ParsedRange'];
export type ParsedTime = components['schemas']['ParsedTime'];
export type Part = components['schemas']['Part'];
export type Place = components['schemas']['Place'];
export type PlacedFunction = components['schemas']['PlacedFunction'];
export type Plan = components['schemas']['Plan'];
export type PlanList = components['schemas']['PlanList'];
export type PlanPatch = components['schemas']['PlanPatch'];
export type PostedAlert = components['schemas']['PostedAlert'];
export type Prices = components['schemas']['Prices'];
export type PushOutcome = components['schemas']['PushOutcome'];
export type PutParameters = components['schemas']['PutParameters'];
export type QueryList = components['schemas']['QueryList'];
export type QueryListParameters = components['schemas']['QueryListParameters'];
export type Quota = components['schemas']['Quota'];
export type QuotaState = components['schemas']['QuotaState'];
export type RankedChange = components['schemas']['RankedChange'];
export type RankedChangeKind = components['schemas']['RankedChangeKind'];
export type Reading = components['schemas']['Reading'];
export type ReadingsParameters = components['schemas']['ReadingsParameters'];
export type Receipt = components['schemas']['Receipt'];
export type ReceiverAnswer = components['schemas']['ReceiverAnswer'];
export type ReceiverTest = components['schemas']['ReceiverTest'];
export type Refusal = components['schemas']['Refusal'];
export type RefusalList = components['schemas']['RefusalList'];
export type RefusalSummary = components['schemas']['RefusalSummary'];
export type RefusedSender = components['schemas']['RefusedSender'];
export type Release = components['schemas']['Release'];
export type ReleaseJudgement = components['schemas']['ReleaseJudgement'];
export type ReleaseList = components['schemas']['ReleaseList'];
export type Remaining = components['schemas']['Remaining'];
export type Removal = components['schemas']['Removal'];
export type Repair = components['schemas']['Repair'];
export type Report = components['schemas']['Report'];
export type RequestIds = components['schemas']['RequestIds'];
export type Restart = components['schemas']['Restart'];
export type RevokeParameters = components['schemas']['RevokeParameters'];
export type RingReport = components['schemas']['RingReport'];
export type RuntimeWork = components['schemas']['RuntimeWork'];
export type SameWork = components['schemas']['SameWork'];
export type SampleParameters = components['schemas']['SampleParameters'];
export type ScaledTree = components['schemas']['ScaledTree'];
export type Scope = components['schemas']['Scope'];
export type SenderList = components['schemas']['SenderList'];
export type ServerError = components['schemas']['ServerError'];
export type Session = components['schemas']['Session'];
export type SessionRequest = components['schemas']['SessionRequest'];
export type ShutdownStatus = components['schemas']['ShutdownStatus'];
export type Side = components['schemas']['Side'];
export type SideRequest = components['schemas']['SideRequest'];
export type Suspicion = components['schemas']['Suspicion'];
export type Tenant = components['schemas']['Tenant'];
export type TenantList = components['schemas']['TenantList'];
export type TenantPatch = components['schemas']['TenantPatch'];
export type TenantRow = components['schemas']['TenantRow'];
export type TenantState = components['schemas']['TenantState'];
export type TimeRange = components['schemas']['TimeRange'];
export type Token = components['schemas']['Token'];
export type TokenList = components['schemas']['TokenList'];
export type TokenRequest = components['schemas']['TokenRequest'];
export type Topic = components['schemas']['Topic'];
export type TracePart = components['schemas']['TracePart'];
export type TraceReport = components['schemas']['TraceReport'];
export type TroubleKind = components['schemas']['TroubleKind'];
export type UntestedFunction = components['schemas']['UntestedFunction'];
export type UsageReport = components['schemas']['UsageReport'];
export type UsageRow = components['schemas']['UsageRow'];
export type Verdict = components['schemas']['Verdict'];
export type Waste = components['schemas']['Waste'];
export type WholeHours = components['schemas']['WholeHours'];
export type WorkChange = components['schemas']['WorkChange'];
export type AdhocprofilesV1AdHocProfilesDeleteRequest = components['schemas']['adhocprofiles.v1.AdHocProfilesDeleteRequest'];
export type AdhocprofilesV1AdHocProfilesDeleteResponse = components['schemas']['adhocprofiles.v1.AdHocProfilesDeleteResponse'];
export type AdhocprofilesV1AdHocProfilesDiffRequest = components['schemas']['adhocprofiles.v1.AdHocProfilesDiffRequest'];
export type AdhocprofilesV1AdHocProfilesDiffResponse = components['schemas']['adhocprofiles.v1.AdHocProfilesDiffResponse'];
export type AdhocprofilesV1AdHocProfilesGetRequest = components['schemas']['adhocprofiles.v1.AdHocProfilesGetRequest'];
export type AdhocprofilesV1AdHocProfilesGetResponse = components['schemas']['adhocprofiles.v1.AdHocProfilesGetResponse'];
export type AdhocprofilesV1AdHocProfilesListRequest = components['schemas']['adhocprofiles.v1.AdHocProfilesListRequest'];
export type AdhocprofilesV1AdHocProfilesListResponse = components['schemas']['adhocprofiles.v1.AdHocProfilesListResponse'];
export type AdhocprofilesV1AdHocProfilesProfileMetadata = components['schemas']['adhocprofiles.v1.AdHocProfilesProfileMetadata'];
export type AdhocprofilesV1AdHocProfilesUploadRequest = components['schemas']['adhocprofiles.v1.AdHocProfilesUploadRequest'];
export type CapabilitiesV1FeatureFlag = components['schemas']['capabilities.v1.FeatureFlag'];
export type CapabilitiesV1GetFeatureFlagsRequest = components['schemas']['capabilities.v1.GetFeatureFlagsRequest'];
export type CapabilitiesV1GetFeatureFlagsResponse = components['schemas']['capabilities.v1.GetFeatureFlagsResponse'];
export type DebuginfoV1alpha1DeleteDebuginfoRequest = components['schemas']['debuginfo.v1alpha1.DeleteDebuginfoRequest'];
export type DebuginfoV1alpha1DeleteDebuginfoResponse = components['schemas']['debuginfo.v1alpha1.DeleteDebuginfoResponse'];
export type DebuginfoV1alpha1FileMetadata = components['schemas']['debuginfo.v1alpha1.FileMetadata'];
export type DebuginfoV1alpha1FileMetadataType = components['schemas']['debuginfo.v1alpha1.FileMetadata.Type'];
export type DebuginfoV1alpha1ListDebuginfoRequest = components['schemas']['debuginfo.v1alpha1.ListDebuginfoRequest'];
export type DebuginfoV1alpha1ListDebuginfoResponse = components['schemas']['debuginfo.v1alpha1.ListDebuginfoResponse'];
export type DebuginfoV1alpha1ObjectMetadata = components['schemas']['debuginfo.v1alpha1.ObjectMetadata'];
export type DebuginfoV1alpha1ObjectMetadataState = components['schemas']['debuginfo.v1alpha1.ObjectMetadata.State'];
export type DebuginfoV1alpha1ShouldInitiateUploadRequest = components['schemas']['debuginfo.v1alpha1.ShouldInitiateUploadRequest'];
export type DebuginfoV1alpha1ShouldInitiateUploadResponse = components['schemas']['debuginfo.v1alpha1.ShouldInitiateUploadResponse'];
export type DebuginfoV1alpha1UploadFinishedRequest = components['schemas']['debuginfo.v1alpha1.UploadFinishedRequest'];
export type DebuginfoV1alpha1UploadFinishedResponse = components['schemas']['debuginfo.v1alpha1.UploadFinishedResponse'];
export type GoogleApiHttpBody = components['schemas']['google.api.HttpBody'];
export type GoogleProtobufAny = components['schemas']['google.protobuf.Any'];
export type GoogleProtobufTimestamp = components['schemas']['google.protobuf.Timestamp'];
export type GoogleV1Function = components['schemas']['google.v1.Function'];
export type GoogleV1Label = components['schemas']['google.v1.Label'];
export type GoogleV1Line = components['schemas']['google.v1.Line'];
export type GoogleV1Location = components['schemas']['google.v1.Location'];
export type GoogleV1Mapping = components['schemas']['google.v1.Mapping'];
export type GoogleV1Profile = components['schemas']['google.v1.Profile'];
export type GoogleV1Sample = components['schemas']['google.v1.Sample'];
export type GoogleV1ValueType = components['schemas']['google.v1.ValueType'];
export type PushV1PushRequest = components['schemas']['push.v1.PushRequest'];
export type PushV1PushResponse = components['schemas']['push.v1.PushResponse'];
export type PushV1RawProfileSeries = components['schemas']['push.v1.RawProfileSeries'];
export type PushV1RawSample = components['schemas']['push.v1.RawSample'];
export type QuerierV1AnalyzeQueryRequest = components['schemas']['querier.v1.AnalyzeQueryRequest'];
export type QuerierV1AnalyzeQueryResponse = components['schemas']['querier.v1.AnalyzeQueryResponse'];
export type QuerierV1AsyncQueryRequest = components['schemas']['querier.v1.AsyncQueryRequest'];
export type QuerierV1AsyncQueryResponse = components['schemas']['querier.v1.AsyncQueryResponse'];
export type QuerierV1AsyncQueryStatus = components['schemas']['querier.v1.AsyncQueryStatus'];
export type QuerierV1AsyncQueryType = components['schemas']['querier.v1.AsyncQueryType'];
export type QuerierV1DiffRequest = components['schemas']['querier.v1.DiffRequest'];
export type QuerierV1DiffResponse = components['schemas']['querier.v1.DiffResponse'];
export type QuerierV1FlameGraph = components['schemas']['querier.v1.FlameGraph'];
export type QuerierV1FlameGraphDiff = components['schemas']['querier.v1.FlameGraphDiff'];
export type QuerierV1HeatmapQueryType = components['schemas']['querier.v1.HeatmapQueryType'];
export type QuerierV1Level = components['schemas']['querier.v1.Level'];
export type QuerierV1PprofProfile = components['schemas']['querier.v1.PprofProfile'];
export type QuerierV1ProfileFormat = components['schemas']['querier.v1.ProfileFormat'];
export type QuerierV1ProfileTypesRequest = components['schemas']['querier.v1.ProfileTypesRequest'];
export type QuerierV1ProfileTypesResponse = components['schemas']['querier.v1.ProfileTypesResponse'];
export type QuerierV1QueryImpact = components['schemas']['querier.v1.QueryImpact'];
export type QuerierV1QueryScope = components['schemas']['querier.v1.QueryScope'];
export type QuerierV1SelectHeatmapRequest = components['schemas']['querier.v1.SelectHeatmapRequest'];
export type QuerierV1SelectHeatmapResponse = components['schemas']['querier.v1.SelectHeatmapResponse'];
export type QuerierV1SelectMergeProfileRequest = components['schemas']['querier.v1.SelectMergeProfileRequest'];
export type QuerierV1SelectMergeSpanProfileRequest = components['schemas']['querier.v1.SelectMergeSpanProfileRequest'];
export type QuerierV1SelectMergeSpanProfileResponse = components['schemas']['querier.v1.SelectMergeSpanProfileResponse'];
export type QuerierV1SelectMergeStacktracesRequest = components['schemas']['querier.v1.SelectMergeStacktracesRequest'];
export type QuerierV1SelectMergeStacktracesResponse = components['schemas']['querier.v1.SelectMergeStacktracesResponse'];
export type QuerierV1SelectSeriesRequest = components['schemas']['querier.v1.SelectSeriesRequest'];
export type QuerierV1SelectSeriesResponse = components['schemas']['querier.v1.SelectSeriesResponse'];
export type QuerierV1SeriesRequest = components['schemas']['querier.v1.SeriesRequest'];
export type QuerierV1SeriesResponse = components['schemas']['querier.v1.SeriesResponse'];
export type SettingsV1DeleteRecordingRuleRequest = components['schemas']['settings.v1.DeleteRecordingRuleRequest'];
export type SettingsV1DeleteRecordingRuleResponse = components['schemas']['settings.v1.DeleteRecordingRuleResponse'];
export type SettingsV1DeleteSettingsRequest = components['schemas']['settings.v1.DeleteSettingsRequest'];
export type SettingsV1DeleteSettingsResponse = components['schemas']['settings.v1.DeleteSettingsResponse'];
export type SettingsV1GetRecordingRuleRequest = components['schemas']['settings.v1.GetRecordingRuleRequest'];
export type SettingsV1GetRecordingRuleResponse = components['schemas']['settings.v1.GetRecordingRuleResponse'];
export type SettingsV1GetSettingsRequest = components['schemas']['settings.v1.GetSettingsRequest'];
export type SettingsV1GetSettingsResponse = components['schemas']['settings.v1.GetSettingsResponse'];
export type SettingsV1ListRecordingRulesRequest = components['schemas']['settings.v1.ListRecordingRulesRequest'];
export type SettingsV1ListRecordingRulesResponse = components['schemas']['settings.v1.ListRecordingRulesResponse'];
export type SettingsV1MetricType = components['schemas']['settings.v1.MetricType'];
export type SettingsV1RecordingRule = components['schemas']['settings.v1.RecordingRule'];
export type SettingsV1SetSettingsRequest = components['schemas']['settings.v1.SetSettingsRequest'];
export type SettingsV1SetSettingsResponse = components['schemas']['settings.v1.SetSettingsResponse'];
export type SettingsV1Setting = components['schemas']['settings.v1.Setting'];
export type SettingsV1StacktraceFilter = components['schemas']['settings.v1.StacktraceFilter'];
export type SettingsV1StacktraceFilterFunctionName = components['schemas']['settings.v1.StacktraceFilterFunctionName'];
export type SettingsV1UpsertRecordingRuleRequest = components['schemas']['settings.v1.UpsertRecordingRuleRequest'];
export type SettingsV1UpsertRecordingRuleResponse = components['schemas']['settings.v1.UpsertRecordingRuleResponse'];
export type StatusV1GetBuildInfoData = components['schemas']['status.v1.GetBuildInfoData'];
export type StatusV1GetBuildInfoRequest = components['schemas']['status.v1.GetBuildInfoRequest'];
export type StatusV1GetBuildInfoResponse = components['schemas']['status.v1.GetBuildInfoResponse'];
export type StatusV1GetConfigRequest = components['schemas']['status.v1.GetConfigRequest'];
export type StatusV1GetConfigResponse = components['schemas']['status.v1.GetConfigResponse'];
export type TypesV1BlockCompaction = components['schemas']['types.v1.BlockCompaction'];
export type TypesV1BlockInfo = components['schemas']['types.v1.BlockInfo'];
export type TypesV1Exemplar = components['schemas']['types.v1.Exemplar'];
export type TypesV1ExemplarType = components['schemas']['types.v1.ExemplarType'];
export type TypesV1GetProfileStatsRequest = components['schemas']['types.v1.GetProfileStatsRequest'];
export type TypesV1GetProfileStatsResponse = components['schemas']['types.v1.GetProfileStatsResponse'];
export type TypesV1GoPgo = components['schemas']['types.v1.GoPGO'];
export type TypesV1HeatmapSeries = components['schemas']['types.v1.HeatmapSeries'];
export type TypesV1HeatmapSlot = components['schemas']['types.v1.HeatmapSlot'];
export type TypesV1LabelNamesRequest = components['schemas']['types.v1.LabelNamesRequest'];
export type TypesV1LabelNamesResponse = components['schemas']['types.v1.LabelNamesResponse'];
export type TypesV1LabelPair = components['schemas']['types.v1.LabelPair'];
export type TypesV1LabelValuesRequest = components['schemas']['types.v1.LabelValuesRequest'];
export type TypesV1LabelValuesResponse = components['schemas']['types.v1.LabelValuesResponse'];
export type TypesV1Labels = components['schemas']['types.v1.Labels'];
export type TypesV1Location = components['schemas']['types.v1.Location'];
export type TypesV1Point = components['schemas']['types.v1.Point'];
export type TypesV1ProfileAnnotation = components['schemas']['types.v1.ProfileAnnotation'];
export type TypesV1ProfileType = components['schemas']['types.v1.ProfileType'];
export type TypesV1Series = components['schemas']['types.v1.Series'];
export type TypesV1StackTraceSelector = components['schemas']['types.v1.StackTraceSelector'];
export type TypesV1TimeSeriesAggregationType = components['schemas']['types.v1.TimeSeriesAggregationType'];
export type VcsV1CommitAuthor = components['schemas']['vcs.v1.CommitAuthor'];
export type VcsV1CommitInfo = components['schemas']['vcs.v1.CommitInfo'];
export type VcsV1GetCommitRequest = components['schemas']['vcs.v1.GetCommitRequest'];
export type VcsV1GetCommitResponse = components['schemas']['vcs.v1.GetCommitResponse'];
export type VcsV1GetCommitsRequest = components['schemas']['vcs.v1.GetCommitsRequest'];
export type VcsV1GetCommitsResponse = components['schemas']['vcs.v1.GetCommitsResponse'];
export type VcsV1GetFileRequest = components['schemas']['vcs.v1.GetFileRequest'];
export type VcsV1GetFileResponse = components['schemas']['vcs.v1.GetFileResponse'];
export type VcsV1GithubAppRequest = components['schemas']['vcs.v1.GithubAppRequest'];
export type VcsV1GithubAppResponse = components['schemas']['vcs.v1.GithubAppResponse'];
export type VcsV1GithubLoginRequest = components['schemas']['vcs.v1.GithubLoginRequest'];
export type VcsV1GithubLoginResponse = components['schemas']['vcs.v1.GithubLoginResponse'];
export type VcsV1GithubRefreshRequest = components['schemas']['vcs.v1.GithubRefreshRequest'];
export type VcsV1GithubRefreshResponse = components['schemas']['vcs.v1.GithubRefreshResponse'];
export type VersionV1VersionRequest = components['schemas']['version.v1.VersionRequest'];
export type VersionV1VersionResponse = components['schemas']['version.v1.VersionResponse'];
export type $defs = Record<string, never>;
export type operations = Record<string, never>;
