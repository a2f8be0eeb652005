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
             * @description If it is 0, there is no limit, and counting stops at 2,000,000.
             */
            limit: number;
        };
        /** @description A change of tenants or tokens. A damaged one has only its version, and the damage as its `action`. */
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
             * @description Only the changes below this version.
             */
            before?: number | null;
            /** @description `day`, `service`, or both with a comma. */
            by?: string;
            /** @description How long from now a removal can be undone: `7d` by default. Without it, or with the same value again, a pending removal keeps its time. */
            grace?: string | null;
            /** @description `2026-12`, `this` or `last`. */
            month?: string;
            /** @description Only this tenant. */
            tenant?: string | null;
        };
        /** @description A cost within a selection. */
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
             * @description The exact sum of the stored values.
             */
            sum: number;
            /** @description `value` for people. */
            text: string;
            /**
             * Format: double
             * @description The rate, average or sum, in the `value_unit` of the total.
             */
            value: number;
        };
        /** @description The cost of the addresses without names in one program or library. */
        BinaryRow: {
            /** @description The name of the file. */
            binary: string;
            /** @description The command that gives them names, for a POSIX shell in the folder of the file. */
            command: string;
            /** @description The sum of the own costs of its addresses. */
            self: components["schemas"]["Amount"];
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
            /** @description If true, the row is not a function but the sum of the siblings that were cut. */
            other?: boolean;
            /** @description Among callees, the cost of this function itself. Among callers, the requested function's own cost on this path. */
            self: components["schemas"]["Amount"];
            /** @description The cost of all stacks that take this path. */
            total: components["schemas"]["Amount"];
        };
        /** @description A function of the service's own code that causes waste. */
        Caller: {
            /** @description The name of the function. */
            function: string;
            /**
             * Format: double
             * @description Its part of the waste, from 0 to 1.
             */
            share: number;
        };
        /** @description What tenants push at present. */
        Cardinality: {
            /**
             * Format: uint
             * @description How many distributors did not answer, so that their part is missing.
             */
            distributors_missing?: number;
            /**
             * Format: uint
             * @description Series that have only empty profiles.
             */
            empty_series: number;
            /** @description The first 256 names of labels, most values first. */
            labels: components["schemas"]["LabelCount"][];
            series: components["schemas"]["ActiveCount"];
            services: components["schemas"]["ActiveCount"];
            /**
             * Format: uint
             * @description Further series that differ only by labels of threads and details, such as `thread.id`.
             */
            thread_series: number;
        };
        /** @description The largest growth that the noise allows, in fractions of the baseline's total. */
        Ceiling: {
            /**
             * Format: double
             * @description The measured change of what may have grown most: of the total under the same load, and otherwise of a function.
             */
            change: number;
            /**
             * Format: double
             * @description Its upper bound at the comparison's confidence.
             */
            high: number;
            /**
             * Format: double
             * @description The part of the distance between both that more profiles would not reduce.
             */
            lasting: number;
        };
        /** @description A function whose cost changed for the same work. Shares are fractions of their own side's total. */
        Change: {
            /**
             * Format: double
             * @description Share before.
             */
            baseline: number;
            /**
             * Format: double
             * @description Share after.
             */
            candidate: number;
            /**
             * Format: double
             * @description `candidate` minus `baseline`.
             */
            change: number;
            /**
             * Format: double
             * @description Upper bound of that interval.
             */
            change_high: number;
            /**
             * Format: double
             * @description Lower bound of the confidence interval of `change`. It is not corrected for the number of functions.
             */
            change_low: number;
            /** @description Name of the function. */
            function: string;
            /**
             * Format: double
             * @description The probability that chance alone causes a change for the same work that is at least this large.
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
            /** @description The change that was tested. */
            same_work: components["schemas"]["SameWork"];
        };
        ChangeList: {
            /** @description Newest first. */
            changes: components["schemas"]["AdminChange"][];
        };
        /** @description What the server has checked, so that an empty list means something. */
        Checked: {
            /** @description Whether the watch is on for the tenant. */
            enabled: boolean;
            /**
             * Format: uint
             * @description Number of services that have enough profiles to show a leak, and that were checked for leaks.
             */
            leaks_checked: number;
            /**
             * Format: uint
             * @description Number of them that have enough profiles only for steep leaks.
             */
            leaks_only_steep: number;
            /**
             * Format: int64
             * @description When all of these will have enough.
             */
            leaks_ready_ms: number | null;
            /**
             * Format: uint
             * @description Number of services that have too few hours of profiles to show a leak.
             */
            leaks_too_early: number;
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
             * @description When all of these will have run for long enough.
             */
            releases_ready_ms: number | null;
            /**
             * Format: uint
             * @description Number of releases that have not run for long enough to pass.
             */
            releases_too_early: number;
            /**
             * Format: uint
             * @description Number of services that are watched.
             */
            services: number;
            /**
             * Format: uint
             * @description Number of them that have profiles of memory in use or of goroutines.
             */
            services_with_memory: number;
            /**
             * Format: uint
             * @description Number of them that have a version label.
             */
            services_with_versions: number;
            /** @description All of this in a few sentences, without `until_ms`. */
            summary: string;
            /**
             * Format: int64
             * @description The end of the newest profiles that were checked, or `null` before the first check.
             */
            until_ms: number | null;
        };
        /** @description The current status of a compactor. */
        CompactorStatus: {
            /**
             * Format: int64
             * @description The same for the last round of retention and sweeping.
             */
            last_cleanup_round_ms: number;
            /**
             * Format: int64
             * @description When the last round of merges without a failure ended, in Unix milliseconds truncated to whole seconds. 0 before the first such round.
             */
            last_merge_round_ms: number;
            merges: components["schemas"]["MergeStatus"][];
            set_aside: components["schemas"]["ExcludedBlock"][];
        };
        CompareRequest: {
            /** @description Whether the answer also lists all functions, without a test. */
            all_functions?: boolean;
            baseline: components["schemas"]["SideRequest"];
            by?: components["schemas"]["FunctionValue"];
            candidate: components["schemas"]["SideRequest"];
            /**
             * Format: double
             * @description One minus the probability of reporting any false change.
             */
            confidence?: number | null;
            /**
             * Format: uint
             * @description The rows of each list: at most 1,000, or 100,000 with `all_functions`.
             */
            limit?: number | null;
            /**
             * Format: double
             * @description The smallest change to report, as a fraction of the baseline's total.
             */
            min_change?: number | null;
            /** @description A type ID, or a name for people such as `memory`. */
            profile_type: string;
            /** @description Whether both sides did the same work. */
            same_load?: boolean;
            /** @description The filter of stacks of both sides. */
            stacks?: string;
        };
        /** @description The result of a comparison. Changes are fractions, so that `(1 + total) = (1 + work) × (1 + same_work)`. */
        Comparison: {
            /** @description The profiles before the change. */
            baseline: components["schemas"]["Side"];
            /** @description Whether the own or the total cost was compared. */
            by: components["schemas"]["FunctionValue"];
            /** @description The profiles after the change. */
            candidate: components["schemas"]["Side"];
            /** @description `null` if there are too few profiles for a test. */
            ceiling: components["schemas"]["Ceiling"] | null;
            /** @description The functions that changed, largest change for the same work first, truncated to the limit. */
            changed: components["schemas"]["Change"][];
            /**
             * Format: uint
             * @description Number of functions that changed, before truncation.
             */
            changed_count: number;
            /**
             * Format: double
             * @description One minus the probability of any false alarm.
             */
            confidence: number;
            /**
             * Format: double
             * @description The part of the change for the same work that is in functions that changed beyond their noise.
             */
            confirmed_change: number | null;
            /** @description The kind of request that grew most, if it may be more requests. */
            doubt: components["schemas"]["Doubt"] | null;
            /** @description The functions that grew, but do not fail a gate. */
            excused: components["schemas"]["Excused"][];
            /**
             * Format: double
             * @description The fraction of the cost that the filter of stacks has left out, on the side where that is more.
             */
            filtered_out: number;
            /** @description If requested, all functions, largest difference first, truncated to the limit. */
            functions: components["schemas"]["FunctionShares"][];
            /**
             * Format: uint
             * @description Number of functions that were skipped because they cost too little.
             */
            left_out: number;
            /** @description What a person must know to read the result. */
            notes: components["schemas"]["Note"][];
            /** @description Whether values and amounts are those of one process. */
            per_process: boolean;
            /** @description Whether values and amounts are sums per profile. */
            per_profile: boolean;
            /** @description The functions that fail a gate, the one that explains most first. Without a test, their growth may be chance. Older servers do not send this list. */
            regressions: components["schemas"]["Grown"][] | null;
            /** @description A regression that `changed` does not begin with, or that has an explanation. Two versions of a service with enough history always have a verdict here. */
            release?: components["schemas"]["ReleaseJudgement"] | null;
            /** @description Whether both sides are known to have done the same work. */
            same_load: boolean;
            /**
             * Format: double
             * @description The change of the total for the same work.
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
             * @description The change of the total. This and the next two are `null` if a side has no profiles or the baseline no cost.
             */
            total_change: number | null;
            /** @description Whether the total changed by more than its noise. That is tested only under the same load. */
            total_changed: boolean;
            /** @description The few largest differences that are within the noise, such as those of one odd process or of a burst. */
            uncertain: components["schemas"]["Change"][];
            /** @description The functions that could not be tested, largest difference first, truncated to the limit. */
            unjudged: components["schemas"]["UntestedFunction"][];
            /**
             * Format: uint
             * @description Number of functions that could not be tested, before truncation.
             */
            unjudged_count: number;
            /** @description The unit of values and amounts. */
            value_unit: string;
            /** @description The estimate of the change of work with its interval. `null` if nothing supports one, and under the same load. */
            work: components["schemas"]["WorkChange"] | null;
            /**
             * Format: double
             * @description The change that more, less or other work explains. This and the next are also `null` if `work` is unknown or too uncertain.
             */
            work_change: number | null;
        };
        /** @description The totals of one service. */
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
             * @description Profiles that were passed on to ingesters.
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
             * @description How many distributors did not answer, so that their part is missing.
             */
            distributors_missing?: number;
            /** @description Most bytes first. Those beyond 10,000 are added up as `other`. */
            services: components["schemas"]["Cost"][];
        };
        CreatedToken: {
            /** Format: int64 */
            created_at_ms?: number;
            /** Format: int64 */
            expires_at_ms?: number | null;
            name: string;
            /** Format: int64 */
            revoked_at_ms?: number | null;
            rights: string[];
            /** @description `api` or `file`. */
            source: string;
            /** @description `valid`, `expired` or `revoked`. */
            state: string;
            tenants: string[];
            /** @description The secret, if this request has generated it. It is never shown again. */
            token: string | null;
        };
        /** @description The body of a delete request. Unknown fields are rejected, because a misspelt field must not widen a delete. */
        DeleteBody: {
            /** Format: int64 */
            end?: number | null;
            profile_type?: string | null;
            /** @description `{}` selects everything. */
            selector: string;
            /**
             * Format: int64
             * @description Unix milliseconds. Both ends are included.
             */
            start?: number | null;
        };
        DeleteList: {
            /** @description The newest 1,000. */
            deletes: components["schemas"]["DeleteStatus"][];
        };
        /**
         * @description The progress of a delete. `accepted`: Waiting for the ingesters to flush. `rewriting`: Blocks are being rewritten. `purging`: Queries no longer return matching rows, but some old files or logs still exist. `done`: No stored copy of the rows is left, apart from what the receipt names.
         * @enum {string}
         */
        DeleteState: "accepted" | "rewriting" | "purging" | "done";
        /** @description The status of a delete. */
        DeleteStatus: {
            /**
             * Format: int64
             * @description The inclusive end in Unix milliseconds, if the range has one.
             */
            end?: number | null;
            /**
             * Format: int64
             * @description Roughly when the receipt will be written, until it is.
             */
            expected_done_at_ms?: number | null;
            /**
             * Format: int64
             * @description When the fence was set. Rows pushed after that are not affected.
             */
            fenced_at_ms?: number | null;
            id: string;
            profile_type?: string | null;
            /** @description The receipt, once the delete is done. */
            receipt?: components["schemas"]["Receipt"] | null;
            /** @description What can match, but could not be removed. It is known from the state `purging` on. */
            remaining?: components["schemas"]["Remaining"] | null;
            /**
             * Format: int64
             * @description When the delete was accepted, in Unix milliseconds.
             */
            requested_at_ms: number;
            /**
             * Format: int64
             * @description The time from which queries no longer return matching rows.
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
             * @description When an operator restored the rows from a backup. The receipt no longer holds then.
             */
            undone_at_ms?: number | null;
        };
        /** @description The profiles that show something. */
        Destination: {
            /** @description If not empty, the profiles are to be compared with those that have these matchers in place of `labels`. */
            baseline: string;
            /**
             * Format: int64
             * @description Start of the range.
             */
            from_ms: number;
            /** @description The function to look at. It can be empty. */
            function: string;
            /** @description The name of the kind of measurement. */
            kind: string;
            /** @description Further matchers, without braces. */
            labels: string;
            /** @description The value of `service_name`. Empty for all services. */
            service: string;
            /** @description The filter of stacks. */
            stacks: string;
            /**
             * Format: int64
             * @description End of the range.
             */
            until_ms: number;
        };
        /** @description Steps in a row that differ from the usual level. */
        Deviation: {
            /**
             * Format: int64
             * @description The start of the first step.
             */
            from_ms: number;
            /** @description Whether it is too short to count as another level. */
            is_spike: boolean;
            /**
             * Format: int64
             * @description The end of the last step.
             */
            until_ms: number;
            /**
             * Format: double
             * @description The mean of the steps.
             */
            value: number;
        };
        /** @description A kind of request that costs more, alike in all its code. That can be more requests or slower code. */
        Doubt: {
            /** @description Its handler. */
            function: string;
            /**
             * Format: double
             * @description What it grew more than the other work, as a fraction of the baseline's total.
             */
            growth: number;
            /**
             * Format: double
             * @description The same as a fraction of its own cost.
             */
            relative: number;
        };
        DownscaleStatus: {
            /**
             * Format: int64
             * @description Since when the ingester refuses pushes, in Unix seconds, or 0.
             */
            timestamp: number;
        };
        /** @description The response of `/api/v1/readings/why-empty`. */
        EmptyReason: {
            /** @description `no_type`, `no_label`, `no_match` or `no_samples`. Empty if the service has no profiles in the range, or the selection has some. */
            reason: string;
            /** @description What to look at instead, the best first. */
            steps: components["schemas"]["NextStep"][];
            /** @description The reason in a few sentences of plain text. Backticks enclose code. */
            text: string;
        };
        /** @description What the server says about a release in one environment. */
        EnvironmentVerdict: {
            /**
             * Format: double
             * @description After a pass: a regression of this fraction of the service's cost would have been seen in most functions.
             */
            detectable: number | null;
            /** @description The values of the labels of the environment, joined by `/`. It can be empty. */
            name: string;
            /** @description As in `Release::reason`. */
            reason: string;
            /**
             * Format: int64
             * @description When the release's first profile was taken there.
             */
            since_ms: number;
            /** @description The verdict. */
            verdict: components["schemas"]["Verdict"];
        };
        /** @description Queries at fixed times that show a finding. They read the finding's `profile_type`. */
        Evidence: {
            /** @description The version before a regression, the early part of a leak, or the peers of an outlier. Advice and blocked goroutines have no baseline. */
            baseline: components["schemas"]["Scope"] | null;
            /** @description For a regression or an outlier: the numbers that made the finding, in a few sentences of plain text. It can be empty. */
            basis?: string;
            /** @description The release, the late part of a leak, the outlier, or the profiles that contain the waste. */
            candidate: components["schemas"]["Scope"];
            /** @description The labels that tell the processes apart. Empty if there is only one series. */
            process_labels: string[];
            /** @description The restarts within `timeline`. */
            restarts: components["schemas"]["Restart"][];
            /** @description For a leak or an outlier: the profiles to draw as one line per process. */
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
            /** @description The reason. */
            objection: components["schemas"]["Objection"];
        };
        /** @description What is behind the growth of a function. */
        Explanation: {
            /** @description The own code above it, if the function is a small part deep within a library call. It can be empty. */
            called_by: string;
            /** @description A new callee that has much of the additional cost. It can be empty. */
            calls: string;
            /** @description The work of the runtime that has most of the additional cost. */
            cause: components["schemas"]["RuntimeWork"] | null;
            /** @description The callee that the new one has replaced. It can be empty. */
            in_place_of: string;
            /** @description The line that calls `calls` or `spent_in`. Without such a callee, it is the line at which the function begins. */
            place: components["schemas"]["Place"] | null;
            /** @description The library or runtime function that it calls, and that has most of the additional cost. It can be empty. */
            spent_in: string;
        };
        /** @description Something that the server has found in the profiles of one service. */
        Finding: {
            /**
             * Format: double
             * @description The additional cost in `unit`.
             */
            amount: number;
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
            /** @description `cost_per_year` for people, such as `about $48 a year`. Empty if there is no price. */
            cost_text: string;
            /** @description The queries that show it. */
            evidence: components["schemas"]["Evidence"];
            /**
             * Format: int64
             * @description When the server found it.
             */
            found_ms: number;
            /** @description The function that explains it best. Empty if all code costs more alike. */
            function: string;
            /** @description Identifies the finding within its tenant. It consists of hexadecimal digits, and never changes. */
            id: string;
            /** @description What the finding is about. */
            kind: components["schemas"]["FindingKind"];
            /** @description The labels by which teams route alerts, such as `namespace`, as far as the affected processes share them. */
            labels: {
                [key: string]: string;
            };
            /**
             * Format: double
             * @description The memory that a leak holds in all processes together.
             */
            memory_bytes: number;
            /** @description Further functions: those that explain the rest of a regression, or the callers of known waste. */
            other_functions: string[];
            /** @description The process of an outlier. */
            process: string;
            /** @description The ID of the profile type that shows it. */
            profile_type: string;
            /** @description What to do about known waste. */
            remedy: string;
            /**
             * Format: int64
             * @description When the cost went away.
             */
            resolved_ms: number | null;
            /** @description The name of the rule that gave advice. */
            rule: string;
            /**
             * Format: int64
             * @description The end of the newest profiles that show it.
             */
            seen_ms: number;
            /** @description The value of `service_name`. */
            service: string;
            /**
             * Format: int64
             * @description When the profiles first show it.
             */
            since_ms: number;
            /** @description Whether it still needs attention. */
            state: components["schemas"]["FindingState"];
            /** @description One sentence of plain text that contains `function`, but neither the title, a time nor a price. */
            summary: string;
            /** @description Its tenant, if the list is that of several. */
            tenant?: string;
            /** @description Who the finding is about: `checkout 1.42.0`, `sessions` or `search-3`. */
            title: string;
            /** @description `cores`, `seconds/s`, `bytes/s`, `bytes/h`, `goroutines/h` or `goroutines`. The amounts of leaks per hour are those of one process. */
            unit: string;
            /** @description The release that brought a regression, or the first version in which anything else was seen. Empty without a version label. */
            version: string;
            /** @description The details of advice. */
            waste?: components["schemas"]["Waste"] | null;
        };
        /**
         * @description What a finding is about. `regression`: A function costs more than it did, for the same work. `leak`: Memory or goroutines keep growing. `outlier`: One process costs more than its peers. `advice`: A known kind of waste. It never alerts.
         * @enum {string}
         */
        FindingKind: "regression" | "leak" | "outlier" | "advice";
        /** @description The answer of `GET /api/v1/findings` and of `POST /api/v1/findings/refresh`. */
        FindingList: {
            /** @description What the server has checked. */
            checked: components["schemas"]["Checked"];
            /** @description Open findings come first. Within a state, the order is leaks, regressions, outliers and advice, each by cost. */
            findings: components["schemas"]["Finding"][];
            /** @description The prices behind `cost_per_year` as a sentence, because they are an assumption. */
            price_note: string;
            /** @description Those prices. */
            prices: components["schemas"]["Prices"];
            /**
             * Format: uint
             * @description Number of matching findings before the limit was applied.
             */
            total: number;
        };
        FindingParameters: {
            /** @description A day before `until` by default. */
            from?: string;
            /** @description The finding. */
            id?: string;
            /** @description `regression`, `leak`, `outlier` or `advice`. */
            kind?: string;
            /**
             * Format: uint32
             * @description 100 by default.
             */
            limit?: number;
            service?: string;
            /** @description `open` (the default), `resolved`, `dismissed` or `all`. */
            state?: string;
            /** @description Now by default. */
            until?: string;
            /** @description With `service`, the list has exactly one release, with `markdown`. */
            version?: string;
        };
        /**
         * @description Whether a finding still needs attention. `open`: The cost is still there. `resolved`: The cost has gone away. `dismissed`: A user has hidden the finding.
         * @enum {string}
         */
        FindingState: "open" | "resolved" | "dismissed";
        /** @description The bars of a flame graph, as in the field `flamebearer` of `/pyroscope/render`. */
        Flamebearer: {
            /** @description Four numbers for each bar of a level: the gap to the previous bar, the total, the own value, and the index of the name. */
            levels: number[][];
            /**
             * Format: int64
             * @description The largest own value.
             */
            maxSelf: number;
            /** @description The names that the bars refer to. */
            names: string[];
            /**
             * Format: int64
             * @description The total of the root.
             */
            numTicks: number;
        };
        ForgetForm: {
            /** @description Required to remove a member whose log is on its own disk, where no peer can recover it. */
            accept_loss?: boolean;
            id: string;
        };
        FunctionList: {
            /** @description Sorted by name. */
            functions: components["schemas"]["IndexedFunction"][];
            /** @description True if more functions match than the limit allows. */
            more: boolean;
            /** @description The timestamps of the shares. Empty unless shares were requested. */
            timestamps?: number[];
        };
        /** @description The cost of one function. */
        FunctionRow: {
            /** @description The name of the function. */
            function: string;
            /** @description The cost of the function itself. */
            self: components["schemas"]["Amount"];
            /** @description The function's share of the samples in each step, times the step's value; `null` if no profile starts in the step. If several processes push less often than once a step, the share is taken over their interval. */
            self_series?: (number | null)[];
            /**
             * Format: uint
             * @description The number of services in which the function costs something.
             */
            services: number;
            /** @description The cost including callees. A stack that contains the function several times counts once. */
            total: components["schemas"]["Amount"];
            /** @description The same for the total cost. */
            total_series?: (number | null)[];
            /** @description The sum of the total in each step. */
            total_sums?: (number | null)[];
        };
        FunctionSearchParameters: {
            /** @description A day before `until` by default. */
            from?: string;
            /**
             * Format: uint32
             * @description 100 by default, at most 10,000.
             */
            limit?: number;
            /** @description A part of the name, in any case. */
            q?: string;
            /** @description `{selector}` or `type{selector}`. */
            query?: string;
            /** @description An expression for the whole name, instead of `q`. */
            regex?: string;
            /** @description Also returns the shares over time. It requires a type in `query`, and a limit of at most 200. */
            shares?: boolean;
            /** @description The step of the shares. */
            step?: string;
            /** @description Now by default. */
            until?: string;
        };
        /** @description The exact shares of a function on both sides, and its change without a test. */
        FunctionShares: {
            /** @description Name of the function. */
            function: string;
            /** @description Its change, which may be chance. */
            same_work: components["schemas"]["SameWork"];
            /** @description The share of its own cost before and after. */
            self: [
                number,
                number
            ];
            /** @description The share including what it calls. */
            total: [
                number,
                number
            ];
        };
        FunctionTimeline: {
            /**
             * Format: uint
             * @description The number of functions before the limit was applied.
             */
            found: number;
            functions: components["schemas"]["FunctionValues"][];
            /** @description The totals of each group. Empty unless the request groups by a label. */
            groups?: components["schemas"]["GroupTotals"][];
            /** Format: int64 */
            step_ms: number;
            timestamps: number[];
            /** @description The sum over all functions and groups, including those that are not listed. Divide by it for shares. */
            totals: number[];
            unit: string;
        };
        /**
         * @description Which cost of a function counts. `self`: Samples whose innermost frame is the function. `total`: Samples whose stack has the function.
         * @enum {string}
         */
        FunctionValue: "self" | "total";
        FunctionValues: {
            function: string;
            group: {
                [key: string]: string;
            };
            /** @description The samples whose innermost frame is the function. Inlined frames count. */
            self: number[];
            /** @description The samples whose stack contains it, each once. */
            total: number[];
        };
        /** @description The reading of one group. */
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
             * @description When the first profile began; 0 without profiles.
             */
            first_ms: number;
            /** @description The values of the `groupBy` labels. A label that the group lacks is left out. */
            labels: {
                [key: string]: string;
            };
            /**
             * Format: int64
             * @description When the last profile began; 0 without profiles.
             */
            last_ms: number;
            /** @description What `value` is. */
            measure: components["schemas"]["Measure"];
            /**
             * Format: double
             * @description The value of one process while it runs.
             */
            per_process: number;
            /**
             * Format: double
             * @description How many processes ran at once during that time, on average.
             */
            processes: number;
            /**
             * Format: uint64
             * @description Number of pushes, including those in which the group is absent.
             */
            profiles: number;
            /**
             * Format: double
             * @description The time that these profiles cover.
             */
            seconds: number;
            /** @description The value of the group in each step. */
            series?: (number | null)[];
            /**
             * Format: double
             * @description The group's part of the whole selection, from 0 to 1.
             */
            share: number;
            /**
             * Format: int64
             * @description The exact sum of the stored values.
             */
            sum: number;
            /** @description The sum of the group in each step. */
            sums?: (number | null)[];
            /** @description `value` for people. */
            text: string;
            /**
             * Format: double
             * @description The value of all processes added up.
             */
            together: number;
            /**
             * Format: double
             * @description The number to show.
             */
            value: number;
            /** @description Its unit, such as `cores`, `bytes/s` or `bytes`. */
            value_unit: string;
        };
        GroupTotals: {
            group: {
                [key: string]: string;
            };
            totals: number[];
        };
        /** @description A function that costs more, and against which there is no objection. */
        Grown: {
            /** @description What is behind it. Only the first function can have this, and only if `release` does not name it. */
            explanation?: components["schemas"]["Explanation"] | null;
            /** @description Name of the function. */
            function: string;
            /**
             * Format: double
             * @description The growth of its own or its total cost, as a fraction of the baseline's total.
             */
            growth: number;
        };
        /** @description What a member says about itself. */
        Health: {
            /** Format: uint64 */
            directory_version: number | null;
            /** @description Whether it tells a tenant from an earlier one of the same name, which release 0.2.0 does not. */
            knows_lives: boolean;
            /** @description Empty if the member is healthy. */
            problem: string;
            runbook: string;
            version: string;
        };
        IndexedFunction: {
            name: string;
            services: components["schemas"]["IndexedService"][];
        };
        IndexedService: {
            /** @description At most eight. */
            files: string[];
            /**
             * Format: int64
             * @description Like `last_ms`, it is only as precise as the boundaries of blocks, and can be outside of the range.
             */
            first_ms: number;
            /** Format: int64 */
            last_ms: number;
            profile_types: string[];
            /** @description The function's share of the service's total at each timestamp, or `null` where the service has no total. */
            self?: (number | null)[] | null;
            service_name: string;
            total?: (number | null)[] | null;
        };
        /** @description The result of a successful request. The response has a body only if something was skipped or needs a warning. */
        IngestResponse: {
            /** @description Messages about skipped profiles and skipped parts of profiles. */
            skipped: string[];
            /**
             * Format: uint
             * @description The number of stored profiles.
             */
            stored: number;
            /** @description Messages about stored profiles whose values or times are easily misread. */
            warnings?: string[];
        };
        /** @description The cost of an endpoint or a pod in one kind of measurement. */
        KindCost: {
            /**
             * Format: double
             * @description Its part of the service's cost, from 0 to 1.
             */
            share: number;
            /** @description The cost for people. */
            text: string;
            /** @description Its profiles. */
            to: components["schemas"]["Destination"];
        };
        /** @description The response of `/api/v1/readings/types`. */
        KindList: {
            /** @description The kinds of measurement that the selection has, the most common kinds first. */
            kinds: components["schemas"]["KindRow"][];
            /** @description What a person must know about the list. */
            notes: components["schemas"]["Note"][];
        };
        /** @description One kind of measurement of a service. */
        KindOverview: {
            /** @description Where it differs from that level, the largest difference first. */
            deviations: components["schemas"]["Deviation"][];
            /** @description The costliest own functions, each with the libraries that it calls. Without own code, any functions. */
            functions: components["schemas"]["PlacedFunction"][];
            /** @description The value in each step, or `null` for a step without profiles. */
            series: (number | null)[];
            /**
             * Format: int64
             * @description The length of a step.
             */
            step_ms: number;
            /** @description The start of each step. */
            timestamps: number[];
            /** @description Its name for people. */
            title: string;
            /** @description All its profiles. */
            to: components["schemas"]["Destination"];
            /** @description What it is about. */
            topic: components["schemas"]["Topic"];
            /** @description Its reading over the whole range. */
            total: components["schemas"]["Reading"];
            /**
             * Format: double
             * @description The median of the same range a day earlier, or else of the first third of this range. `null` with too few profiles.
             */
            usual: number | null;
        };
        /** @description One kind of measurement, and the stored types that hold it. */
        KindRow: {
            /** @description `average` for a state, otherwise `rate`. A query returns a sum if the profiles have no duration. */
            measure: components["schemas"]["Measure"];
            /** @description The name to use as the type of a query. */
            name: string;
            /** @description The IDs of the stored types that this name reads. */
            profile_types: string[];
            /** @description The unit of sums. */
            unit: string;
        };
        /** @description An endpoint or a pod. */
        LabelCosts: {
            /** @description Its cost in each kind that has it, in the order of `kinds`. */
            costs: components["schemas"]["KindCost"][];
            /** @description The value of its label. */
            value: string;
        };
        /** @description The number of values of one label, with those that were refused or left out. */
        LabelCount: {
            /** @description Numbers above 10,000 are estimates, typically within 2 %. */
            is_estimate: boolean;
            name: string;
            /** Format: uint64 */
            values: number;
        };
        /** @description Something that stands out. */
        Lead: {
            /** @description `spike`, `rise`, `growth`, `waiting` or `release`. */
            kind: string;
            /** @description The costliest line of that function. */
            place: components["schemas"]["Place"] | null;
            /** @description One sentence of plain text, which contains the function of `to`. */
            text: string;
            /** @description The profiles that show it. */
            to: components["schemas"]["Destination"];
        };
        Limit: {
            name: string;
            /** @description `api`, `file` or `default`. */
            source: string;
            value: string;
        };
        /** @description The value of each limit, by the name that it has under `overrides`. */
        LimitValues: {
            [key: string]: string;
        };
        /** @description The cost of one line of a function. */
        LineRow: {
            /** @description The path that the profile states. */
            file: string;
            /** @description The part of the total that each inlined function has. */
            inlined?: {
                [key: string]: components["schemas"]["Amount"];
            };
            /**
             * Format: int64
             * @description 0 if the profile states none.
             */
            line: number;
            /** @description The cost of the line itself. */
            self: components["schemas"]["Amount"];
            /**
             * Format: int64
             * @description The line at which the function begins, or 0.
             */
            start_line: number;
            /** @description The cost including its calls, inlined or not. */
            total: components["schemas"]["Amount"];
        };
        ListedToken: {
            /** Format: int64 */
            created_at_ms?: number;
            /** Format: int64 */
            expires_at_ms?: number | null;
            /** Format: int64 */
            last_used_at_ms: number | null;
            last_used_from: string | null;
            name: string;
            /** Format: int64 */
            revoked_at_ms?: number | null;
            rights: string[];
            /** @description `api` or `file`. */
            source: string;
            /** @description `valid`, `expired` or `revoked`. */
            state: string;
            tenants: string[];
        };
        /**
         * @description What the value of a `Reading` is. `rate`: An amount per second of the time that has profiles. `average`: A state, averaged over the pushes of each process and then over the processes. `sum`: The plain sum, for amounts without a duration.
         * @enum {string}
         */
        Measure: "rate" | "average" | "sum";
        MemberReport: {
            address: string;
            /** @description An operator has marked the member for recovery. */
            forget: boolean;
            /** @description Only the admin API has it. */
            health?: components["schemas"]["Health"] | null;
            healthy: boolean;
            id: string;
            incarnation: string;
            log_url: string | null;
            /** Format: int64 */
            read_only_since_ms: number | null;
            /**
             * Format: int64
             * @description The time of its first registration, in Unix milliseconds.
             */
            registered_at_ms: number;
            roles: string[];
            /** @description For each role, the fraction of the ring that the member owns, from 0 to 1. */
            shares: {
                [key: string]: number;
            };
            /**
             * Format: uint64
             * @description The time of its last start, in Unix milliseconds.
             */
            started_at_ms: number;
            state: string;
            /** Format: uint */
            tokens: number;
            /**
             * Format: uint64
             * @description How long the responding process has seen the member as down.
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
             * @description The level of the resulting block.
             */
            level: number;
            /**
             * Format: int64
             * @description When the merge started, in Unix milliseconds.
             */
            since_ms: number;
            tenant: string;
        };
        /** @description Something that a service does not send. */
        MissingKind: {
            /** @description The value of `service_name`. */
            service: string;
            /** @description How to turn it on in the service's SDK. Backticks enclose code. */
            text: string;
            /** @description What is missing. */
            topic: components["schemas"]["Topic"];
        };
        /** @description A time such as `now-1h` or `2026-11-22T15:00:00Z`, or a Unix timestamp. */
        Moment: number | string;
        /** @description A way out of an empty result. */
        NextStep: {
            /** @description What it shows, in the imperative. */
            text: string;
            /** @description Its profiles. */
            to: components["schemas"]["Destination"];
        };
        /** @description Something that a person must know to read an answer correctly. */
        Note: {
            /** @description For programs: `partial_coverage`, `no_duration`, `range_cut`, `rows_left_out`, `data_left_out`, `other_types`, `sampled`, `two_profilers`, `stacks_left_out`, `estimated_stacks`, `short_profiles`, `several_versions` and others. */
            kind: string;
            /** @description One or two sentences for people. */
            text: string;
        };
        /**
         * @description Why a function that costs more is not blamed. `too_small`: The additional cost is below the bar. `replaced`: It is within callees that replace others, so their caller is judged instead. `constant_work`: The function costs each process what it did, and the load has fallen. `unclear_work`: The other functions disagree too much about the work. `not_lasting`: A part of the time does not show it. `moved`: Other functions have lost that cost. `outweighed`: The requests that it serves have saved as much elsewhere. `warm_up`: The program is still warming up. `noise`: Chance explains it. `faster_neighbour`: The one function that it is compared with may have become faster. `odd_process`: Too few processes show it. `all_alike`: All functions cost more alike. `other`: A later release knows this reason.
         * @enum {string}
         */
        Objection: "too_small" | "replaced" | "constant_work" | "unclear_work" | "not_lasting" | "moved" | "outweighed" | "warm_up" | "noise" | "faster_neighbour" | "odd_process" | "all_alike" | "other";
        /** @description The response of `/api/v1/overview`. */
        Overview: {
            /** @description The costliest endpoints. */
            endpoints: components["schemas"]["LabelCosts"][];
            /** @description The open findings of the service, whatever the range. */
            findings: components["schemas"]["Finding"][];
            /**
             * Format: int64
             * @description The start of the range that was read.
             */
            from_ms: number;
            /** @description Each kind of measurement that the service sends. */
            kinds: components["schemas"]["KindOverview"][];
            /** @description What stands out in the range and is not a finding. Unlike findings, these are measured but not tested. */
            leads: components["schemas"]["Lead"][];
            /** @description How to turn on what the service does not send. */
            missing: components["schemas"]["MissingKind"][];
            /** @description What a person must know to read the numbers correctly. */
            notes: components["schemas"]["Note"][];
            /** @description The costliest pods, or else instances or hosts. */
            pods: components["schemas"]["LabelCosts"][];
            /** @description Its newest releases, with their verdicts. */
            releases: components["schemas"]["Release"][];
            /** @description The value of `service_name`. */
            service: string;
            /**
             * Format: int64
             * @description The end of that range.
             */
            until_ms: number;
        };
        /** @description The cost of one package. */
        PackageRow: {
            /** @description The name of the package. */
            package: string;
            /** @description The sum of the own costs of its functions. */
            self: components["schemas"]["Amount"];
            /**
             * Format: uint
             * @description The number of services in which the package costs something.
             */
            services: number;
        };
        /**
         * @description A part that a report has only on request.
         * @enum {string}
         */
        Part: "series" | "sums" | "functions" | "function_series" | "packages" | "callers" | "callees" | "tree" | "lines" | "places";
        /** @description A line of source code. */
        Place: {
            /** @description The path that the profile states. */
            file: string;
            /**
             * Format: int64
             * @description 0 if the profile states none.
             */
            line: number;
        };
        /** @description A function with its own cost. */
        PlacedFunction: {
            /** @description Its name. */
            function: string;
            /** @description Its costliest line. */
            place: components["schemas"]["Place"] | null;
            /** @description `value` for people. */
            text: string;
            /**
             * Format: double
             * @description Its cost, in the unit of the reading.
             */
            value: number;
        };
        /** @description What a tenant assumes that its machines cost. */
        Prices: {
            /**
             * Format: double
             * @description The price of one core for one hour. 0 means that CPU time has no price.
             */
            core_hour: number;
            /** @description A code such as `USD`. */
            currency: string;
            /**
             * Format: double
             * @description The price of one GiB of memory for one hour. 0 means that memory has no price.
             */
            gib_hour: number;
            /** @description The prices for people: `$0.0425 per core-hour`. Empty if nothing has a price. */
            text: string;
        };
        /**
         * @description What became of the profiles. `refused`: The push failed. `dropped`: The push succeeded, but the profiles were not stored. `stored`: The profiles were stored, but not entirely as they were sent.
         * @enum {string}
         */
        PushOutcome: "refused" | "dropped" | "stored";
        /** @description Other parameters are ignored, as release 0.2.0 ignores this one. */
        PutParameters: {
            /** @description Whether a tenant keeps what the body does not name, and a token its expiry. */
            keep?: boolean;
        };
        /** @description What a selection or one of its groups amounts to. */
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
             * @description When the first profile began; 0 without profiles.
             */
            first_ms: number;
            /**
             * Format: int64
             * @description When the last profile began; 0 without profiles.
             */
            last_ms: number;
            /** @description What `value` is. */
            measure: components["schemas"]["Measure"];
            /**
             * Format: double
             * @description The value of one process while it runs.
             */
            per_process: number;
            /**
             * Format: double
             * @description How many processes ran at once during that time, on average.
             */
            processes: number;
            /**
             * Format: uint64
             * @description Number of pushes, including those in which the group is absent.
             */
            profiles: number;
            /**
             * Format: double
             * @description The time that these profiles cover.
             */
            seconds: number;
            /**
             * Format: int64
             * @description The exact sum of the stored values.
             */
            sum: number;
            /** @description `value` for people. */
            text: string;
            /**
             * Format: double
             * @description The value of all processes added up.
             */
            together: number;
            /**
             * Format: double
             * @description The number to show.
             */
            value: number;
            /** @description Its unit, such as `cores`, `bytes/s` or `bytes`. */
            value_unit: string;
        };
        /** @description Which samples count. */
        ReadingsParameters: {
            /** @description The order of functions: `self` or `total`. */
            by?: string;
            /** @description Functions from the root on. */
            callSite?: string[];
            /**
             * Format: uint32
             * @description The levels of `callers` and `callees`.
             */
            depth?: number;
            /** @description An hour before `until` by default. */
            from?: string;
            /** @description The exact names of the functions to list. `callers` and `lines` require one. Without one, `callees` is the whole tree. */
            function?: string[];
            groupBy?: string[];
            /** @description The parts of the report. They can also be separated by commas. */
            include?: components["schemas"]["Part"][];
            /**
             * Format: uint32
             * @description The rows of each table: 100 by default, at most 100,000.
             */
            limit?: number;
            /**
             * Format: uint32
             * @description The nodes of `callers`, `callees` and `tree`. Like `depth`, it never changes a listed number.
             */
            maxNodes?: number;
            profileId?: string[];
            /** @description `type{selector}`. The type is an id, the name of a kind, or a part of an id. Without a type: the only kind, or else `cpu` or `wall`. */
            query?: string;
            /** @description An expression for their whole names, instead of `function`. */
            regex?: string;
            /** @description Spans and traces give sums. */
            spanId?: string[];
            /** @description Terms of a filter of stacks. The answer repeats it, so that a client can tell that it was applied. */
            stacks?: string[];
            /** @description Seconds, or a duration such as `15s`. At most 11,000 steps, and 2,000,000 values in the series of groups or functions. */
            step?: string;
            traceId?: string[];
            /** @description Now by default. */
            until?: string;
        };
        /** @description The proof of what a delete has removed, and of what it could not. */
        Receipt: {
            /**
             * Format: uint64
             * @description The number of blocks that contained matching rows.
             */
            blocks: number;
            /**
             * Format: uint64
             * @description The number of bytes by which these blocks shrank.
             */
            bytes: number;
            /**
             * Format: int64
             * @description When no stored copy of the rows was left, in Unix milliseconds.
             */
            done_at_ms: number;
            /** Format: uint32 */
            format: number;
            id: string;
            /** @description Sentences on all that is still stored: what `remaining` names, and copies that the object store retains. */
            kept?: string | null;
            /** Format: uint64 */
            profiles: number;
            /** @description What can match, but could not be removed. */
            remaining?: components["schemas"]["Remaining"] | null;
            /**
             * Format: int64
             * @description When the delete was accepted, in Unix milliseconds.
             */
            requested_at_ms: number;
            /**
             * Format: int64
             * @description The time from which queries no longer returned matching rows, in Unix milliseconds.
             */
            rewritten_at_ms: number;
            /** Format: uint64 */
            samples: number;
        };
        /** @description Profiles that were not stored as they were sent. */
        Refusal: {
            /** Format: uint64 */
            bytes: number;
            message: string;
            /** Format: uint64 */
            profiles: number;
            /** @description That of the metric `flamelake_discarded_profiles_total`. */
            reason: string;
            service_name: string;
            /** Format: int64 */
            time_ms: number;
        };
        RefusalList: {
            /** @description The last 100, newest first. */
            discarded: components["schemas"]["Refusal"][];
            /**
             * Format: uint
             * @description How many distributors did not answer, so that their part is missing.
             */
            distributors_missing?: number;
            /** @description Those of the last hour by service and reason, newest first. */
            recent: components["schemas"]["RefusalSummary"][];
        };
        /** @description The recent refusals of one service for one reason, with the time and message of the latest. */
        RefusalSummary: {
            message: string;
            outcome: components["schemas"]["PushOutcome"];
            /** Format: uint64 */
            profiles: number;
            reason: string;
            remedy: string;
            /** @description Empty if the server could not tell. */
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
        /** @description A new value of a service's version label. */
        Release: {
            /** @description The verdict in each environment that the release has reached. */
            environments: components["schemas"]["EnvironmentVerdict"][];
            /** @description The two sides of the comparison, if there was one. They read the first of `profile_types`. */
            evidence: components["schemas"]["Evidence"] | null;
            /** @description The regression, if the verdict is `fail`. */
            finding: components["schemas"]["Finding"] | null;
            /** @description The verdict for a pull request. It is only filled if the request names a version. */
            markdown: string;
            /** @description The version that it was compared with. Empty if it was not compared. */
            previous_version: string;
            /** @description The IDs of the profile types that were compared. */
            profile_types: string[];
            /** @description One sentence of plain text: the regression, what was compared, why the release was not judged, or what it is waiting for. */
            reason: string;
            /** @description The value of `service_name`. */
            service: string;
            /**
             * Format: int64
             * @description When its first profile was taken.
             */
            since_ms: number;
            /** @description Its tenant, if the list is that of several. */
            tenant?: string;
            /** @description What the server says about it. */
            verdict: components["schemas"]["Verdict"];
            /** @description The value of the version label. */
            version: string;
            /** @description The name of the version label. */
            version_label: string;
        };
        /** @description A regression with the function that explains it best, or the pass of a release. */
        ReleaseJudgement: {
            /** @description What it costs, as the rest of a sentence that begins with the function. */
            detail: string;
            /** @description The functions of `Comparison::excused`. */
            explained: string[];
            /** @description What is behind it. */
            explanation: components["schemas"]["Explanation"];
            /** @description The function that best explains the regression. Empty after a pass. */
            function: string;
            /**
             * Format: double
             * @description Its additional cost as a fraction of the baseline's total.
             */
            growth: number;
            /** @description `pass` or `fail`. */
            verdict: components["schemas"]["Verdict"];
        };
        /** @description The answer of `GET /api/v1/releases?service=&version=&limit=`.  If the request names a service and a version, the list has exactly one entry. For a version that the server has not seen, the entry is `pending`, or `not_judged` if the service has no version label or is not watched. */
        ReleaseList: {
            /** @description The newest release comes first. */
            releases: components["schemas"]["Release"][];
            /**
             * Format: uint
             * @description Number of matching releases before the limit was applied.
             */
            total: number;
        };
        /** @description What can match a delete, but is still stored and shown by queries. */
        Remaining: {
            /** @description Sentences that say what was kept and why. */
            reason: string;
            /** @description The hourly sums that were kept, if any. */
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
             * @description The grace period that was last requested. Requesting it again changes nothing.
             */
            grace_ms: number | null;
            /** @description A note on what the object store itself still retains. */
            kept: string | null;
            /**
             * Format: uint
             * @description Set when the logs are purged and the usage is final. Only then are objects deleted.
             */
            objects: number | null;
            /** Format: int64 */
            requested_at_ms: number;
            requested_by: string;
            /** @description Whether undoing the removal leaves the tenant suspended. */
            was_suspended: boolean;
        };
        Repair: {
            /** @description The damage, if there was any. */
            repaired: string | null;
        };
        /** @description The response of `/api/v1/readings`. */
        Report: {
            /** @description The function and its callees, in preorder. Without a function, it is the whole tree below a root named `total`. */
            callees: components["schemas"]["CallRow"][];
            /** @description The function and its callers, in preorder. Empty if the function has no cost. */
            callers: components["schemas"]["CallRow"][];
            /**
             * Format: int64
             * @description The start of the range that was read, after limits.
             */
            from_ms: number;
            /** @description The functions, costliest first. */
            functions: components["schemas"]["FunctionRow"][];
            /**
             * Format: uint
             * @description The number of functions before the limit was applied.
             */
            functions_found: number;
            /** @description The groups, largest value first. */
            groups: components["schemas"]["GroupRow"][];
            /**
             * Format: uint
             * @description The number of groups before the limit was applied.
             */
            groups_found: number;
            /** @description The lines of the function, by file and line. */
            lines?: components["schemas"]["LineRow"][];
            /** @description What a person must know to read the numbers correctly. */
            notes: components["schemas"]["Note"][];
            /** @description The packages, costliest first. */
            packages: components["schemas"]["PackageRow"][];
            /**
             * Format: uint
             * @description The number of packages before the limit was applied.
             */
            packages_found: number;
            /** @description The costliest line of each function, by its name. */
            places?: {
                [key: string]: components["schemas"]["Place"];
            };
            /** @description The prices that the costs per year assume. `null` if the measurement has no price. */
            prices?: components["schemas"]["Prices"] | null;
            /** @description The IDs of the stored types that were read. Empty if a name for people matched no profiles. */
            profile_types: string[];
            /** @description The value of the selection from each timestamp until `step_ms` later, or `null` for a step without profiles. */
            series: (number | null)[];
            /** @description The filter of stacks of the request. A client checks it, because earlier releases ignore the parameter. */
            stacks?: string;
            /**
             * Format: int64
             * @description The length of a step. It is 0 if no series was requested.
             */
            step_ms: number;
            /** @description The sum of the profiles that start in each step, or `null` for a step without profiles. */
            sums?: (number | null)[];
            /** @description The start of each step. */
            timestamps: number[];
            /** @description The reading of the whole selection. */
            total: components["schemas"]["Reading"];
            /** @description The flame graph. */
            tree?: components["schemas"]["ScaledTree"] | null;
            /** @description The unit of all sums. */
            unit: string;
            /** @description The binaries whose frames are addresses for want of debug information, costliest first. They come with the functions. */
            unnamed_binaries?: components["schemas"]["BinaryRow"][];
            /**
             * Format: int64
             * @description The end of the range that was read.
             */
            until_ms: number;
        };
        /** @description A moment at which a process lost what it had kept. */
        Restart: {
            /**
             * Format: int64
             * @description When the new life began.
             */
            at_ms: number;
            /** @description The values of the evidence's `process_labels`, joined by `/`. */
            process: string;
        };
        RevokeParameters: {
            /** @description All tenants of the token, with commas. It chooses among tokens of the same name. */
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
        /** @description How the cost of a function changed for the same work. */
        SameWork: {
            /** @description Its cost in the candidate at the baseline's work, for people. */
            after: string;
            /**
             * Format: double
             * @description The change in the comparison's `value_unit`.
             */
            amount: number;
            /** @description The function's cost in the baseline, for people. */
            before: string;
            /**
             * Format: double
             * @description The change as a fraction of the baseline's total.
             */
            change: number;
            /**
             * Format: double
             * @description Upper bound of that interval. Without a test, both bounds equal `change`.
             */
            high: number;
            /**
             * Format: double
             * @description Lower bound of the confidence interval of `change`. It is not corrected for the number of functions.
             */
            low: number;
            /**
             * Format: double
             * @description The change as a fraction of the function's cost in the baseline, or `null` if it had none.
             */
            relative: number | null;
            /** @description `amount` for people, with its sign. */
            text: string;
        };
        /** @description Which samples count. */
        SampleParameters: {
            /** @description Functions from the root on. */
            callSite?: string[];
            profileId?: string[];
            /** @description Spans and traces give sums. */
            spanId?: string[];
            /** @description Terms of a filter of stacks. The answer repeats it, so that a client can tell that it was applied. */
            stacks?: string[];
            traceId?: string[];
        };
        /** @description A flame graph that is weighted like the tables. */
        ScaledTree: {
            /** @description The bars. */
            flamebearer: components["schemas"]["Flamebearer"];
            /**
             * Format: double
             * @description The factor that turns the value of a bar into a value in `value_unit`.
             */
            scale: number;
        };
        /** @description The profiles of a selector in a time range. */
        Scope: {
            /**
             * Format: int64
             * @description Start of the range.
             */
            from_ms: number;
            /** @description What people call these profiles, such as `1.41.0`, `early` or `peers`. */
            name: string;
            /** @description A label selector, such as `{service_name="checkout",version="1.42.0"}`. */
            selector: string;
            /**
             * Format: int64
             * @description End of the range.
             */
            until_ms: number;
        };
        SenderList: {
            senders: components["schemas"]["RefusedSender"][];
        };
        /** @description The body of an error. */
        ServerError: {
            /** @description The code of the Connect protocol, such as `invalid_argument`. */
            code: string;
            message?: string;
        };
        Session: {
            /**
             * Format: uint64
             * @description In seconds.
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
        /** @description One side of a comparison. */
        Side: {
            /** @description What people call the side, such as its version. It may be empty. */
            name: string;
            /**
             * Format: uint
             * @description Number of profiles.
             */
            profiles: number;
            /** @description The rate or average of the side. */
            reading: components["schemas"]["Reading"];
            /** @description `value` for people. */
            text: string;
            /**
             * Format: int64
             * @description Wrapping sum of all values.
             */
            total: number;
            /**
             * Format: double
             * @description The number that was compared: that of `reading`, or its part per process or per profile.
             */
            value: number;
        };
        /** @description One set of profiles. */
        SideRequest: {
            from: components["schemas"]["Moment"];
            /** @description Later ranges of the same side, without overlap, at most 400 in all. The limit on a query's length applies to each range, so a longer period can be compared in pieces. */
            more?: components["schemas"]["TimeRange"][];
            /** @description Replaces the request's type for this side. It must have the same unit. */
            profile_type?: string | null;
            /** @description A label selector such as `{version="1"}`. Empty selects all profiles. */
            query?: string;
            /** @description Defaults to now. */
            until?: components["schemas"]["Moment"] | null;
        };
        /** @description The largest growth that is not a proven regression. */
        Suspicion: {
            /** @description What is behind it. */
            explanation: components["schemas"]["Explanation"];
            /** @description The function that has it. */
            function: string;
            /**
             * Format: double
             * @description The growth as a fraction of the baseline's total: for the same work, or as measured if `work_change` is `null`.
             */
            growth: number;
            /** @description Whether there were enough profiles for a test. */
            is_tested: boolean;
            /**
             * Format: double
             * @description After a test: about how many times as many profiles would decide. `null` if more profiles would not help.
             */
            profiles_factor: number | null;
            /** @description The growth for people. */
            text: string;
        };
        Tenant: {
            /** Format: uint64 */
            bytes_today: number;
            /**
             * Format: int64
             * @description How long a removal can still be undone, by the server's clock.
             */
            grace_left_ms: number | null;
            /**
             * Format: uint64
             * @description How many removed tenants have had this name before.
             */
            life: number;
            limits: components["schemas"]["Limit"][];
            /** Format: uint64 */
            max_stored_bytes: number;
            /** Format: uint64 */
            profiles_today: number;
            /** Format: uint64 */
            queries_today: number;
            /** @description The reason of a refusal in the last minutes, or empty. */
            refused_now: string;
            /** Format: uint64 */
            refused_today: number;
            /** @description Once the tenant is removed, this is the receipt. */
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
            /** @description By the names that they have under `overrides`. `null` removes a limit. */
            limits?: {
                [key: string]: unknown;
            };
            title?: string | null;
        };
        TenantRow: {
            /** Format: uint64 */
            bytes_today: number;
            /**
             * Format: uint64
             * @description How many removed tenants have had this name before.
             */
            life: number;
            /** Format: uint64 */
            max_stored_bytes: number;
            /** Format: uint64 */
            profiles_today: number;
            /** Format: uint64 */
            queries_today: number;
            /** @description The reason of a refusal in the last minutes, or empty. */
            refused_now: string;
            /** Format: uint64 */
            refused_today: number;
            /** @description Once the tenant is removed, this is the receipt. */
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
         * @description Ordered by how far a tenant is from working. `removing`: The removal can still be undone.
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
            /** Format: int64 */
            expires_at_ms?: number | null;
            name: string;
            /** Format: int64 */
            revoked_at_ms?: number | null;
            rights: string[];
            /** @description `api` or `file`. */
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
            /** @description `push`, `query`, `delete`, `write-settings` or `admin`. */
            rights: string[];
            /** @description Given if the caller has generated the token itself. */
            sha256?: string | null;
            /** @description `*` stands for all. */
            tenants: string[];
        };
        /**
         * @description What a kind of measurement is about, in the order of an overview. `cpu`: Time on a CPU. `waiting`: Any other time: locks, channels, input and output, or wall-clock time. `allocations`: Memory that was allocated. `memory`: Memory in use. `goroutines`: The number of goroutines. `other`: Anything else.
         * @enum {string}
         */
        Topic: "cpu" | "waiting" | "allocations" | "memory" | "goroutines" | "other";
        /** @description The samples of a request in one service and one kind of measurement. */
        TracePart: {
            /** @description The endpoint of most of the samples. It can be empty. */
            endpoint: string;
            /**
             * Format: int64
             * @description When the first profile with such samples began.
             */
            first_ms: number;
            /** @description The costliest own functions. */
            functions: components["schemas"]["PlacedFunction"][];
            /** @description Their pod. It can be empty. */
            pod: string;
            /** @description Their span. It can be empty. */
            span_id: string;
            /** @description The sum of the samples for people. */
            text: string;
            /** @description The name of the kind for people. */
            title: string;
            /** @description The samples. */
            to: components["schemas"]["Destination"];
        };
        /** @description The response of `/api/v1/traces`. */
        TraceReport: {
            /** @description Those of these services that do not record waiting. */
            missing: components["schemas"]["MissingKind"][];
            /** @description What a person must know to read the result correctly. */
            notes: components["schemas"]["Note"][];
            /** @description Its samples, by service and kind of measurement. CPU time comes first, and within it the largest. */
            parts: components["schemas"]["TracePart"][];
            /** @description The span that was asked for. Empty for a trace. */
            span_id: string;
            /** @description What was found, or why nothing was. */
            summary: string;
            /** @description The trace that was asked for, or that of the span. Empty if it is unknown. */
            trace_id: string;
            /** @description What its pods waited for at that moment. Without samples, what services waited for in the whole range. */
            waits: components["schemas"]["Lead"][];
        };
        /** @description A function that could not be tested because there are too few profiles. */
        UntestedFunction: {
            /**
             * Format: double
             * @description Share before.
             */
            baseline: number;
            /**
             * Format: double
             * @description Share after.
             */
            candidate: number;
            /** @description Name of the function. */
            function: string;
            /** @description A sentence that explains why the function was not tested. */
            reason: string;
            /** @description Its change, which may be chance. */
            same_work: components["schemas"]["SameWork"];
        };
        UsageReport: {
            /** @description Only if one tenant was asked for. */
            limits?: components["schemas"]["Limit"][] | null;
            month: string;
            rows: components["schemas"]["UsageRow"][];
        };
        /** @description The work for one service. Work that belongs to no single service has the empty name. */
        UsageRow: {
            /**
             * Format: uint64
             * @description Their size without compression.
             */
            bytes: number;
            day?: string | null;
            /** @description Whether the row is that of a removed tenant whose name another one has now. */
            is_earlier_life: boolean;
            /** @description Whether `profiles` includes pushes that have not been counted in blocks, or whose block is damaged. */
            is_estimate: boolean;
            /** @description When and why a push last failed. */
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
             * @description How many removed tenants had this name before.
             */
            life: number;
            /**
             * Format: uint64
             * @description Acknowledged profiles, including repetitions.
             */
            profiles: number;
            /**
             * Format: uint64
             * @description Queries of clients.
             */
            queries: number;
            /**
             * Format: uint64
             * @description The time that they took.
             */
            query_ms: number;
            /**
             * Format: uint64
             * @description The stored samples and profiles that they read.
             */
            query_rows: number;
            /** @description Profiles that were not stored, by reason. */
            refused: {
                [key: string]: number;
            };
            service?: string | null;
            /**
             * Format: uint64
             * @description The sum of the stored bytes of all days.
             */
            stored_byte_days: number;
            /**
             * Format: uint64
             * @description At the last count.
             */
            stored_bytes: number;
            tenant: string;
        };
        /**
         * @description What the server says about a release. `pending`: The release has too few profiles so far. Every other verdict is final, unless the range is judged again or the release reaches another environment. `pass`: No function costs clearly more for the same work. `fail`: The release has a regression. `not_judged`: The release cannot be compared with the version before it.
         * @enum {string}
         */
        Verdict: "pending" | "pass" | "fail" | "not_judged";
        /** @description One kind of waste in one service. */
        Waste: {
            /** @description The nearest callers in the service's own code, costliest first. Empty if the profiles show none. */
            callers: components["schemas"]["Caller"][];
            /**
             * Format: double
             * @description The cores that the matched functions use.
             */
            cores: number;
            /** @description The costliest function of the runtime or library that the rule matched. A flame graph can be searched for it. */
            function: string;
            /** @description What to do about it, in two sentences. */
            remedy: string;
            /** @description The name of the rule, which never changes: `regexp-compile`. */
            rule: string;
            /**
             * Format: double
             * @description Their part of the service's CPU time, from 0 to 1.
             */
            share: number;
            /** @description What happens, as the rest of a sentence that starts with the service: `compiles regular expressions`. */
            title: string;
        };
        /** @description The selector and the range of a delete that removes the kept sums, including their profiles that the first delete did not mean. */
        WholeHours: {
            /**
             * Format: int64
             * @description The inclusive end in Unix milliseconds.
             */
            end: number;
            /** @description It matches only hourly sums. */
            selector: string;
            /**
             * Format: int64
             * @description The inclusive start in Unix milliseconds.
             */
            start: number;
        };
        /** @description An estimate of the change of work, from the functions that changed alike. */
        WorkChange: {
            /**
             * Format: double
             * @description The estimate, as a fraction of the baseline's work.
             */
            change: number;
            /**
             * Format: double
             * @description Upper bound of that interval.
             */
            high: number;
            /**
             * Format: double
             * @description Lower bound of its confidence interval, which allows for machines that differ in speed.
             */
            low: number;
        };
        "adhocprofiles.v1.AdHocProfilesDiffRequest": {
            leftId?: string;
            maxNodes?: string | number;
            profileType?: string;
            rightId?: string;
            stacks?: string;
        };
        "adhocprofiles.v1.AdHocProfilesDiffResponse": {
            flamebearerProfile?: string;
            profileTypes?: string[];
            stacks?: string;
        };
        "adhocprofiles.v1.AdHocProfilesGetRequest": {
            id?: string;
            maxNodes?: string | number;
            profileType?: string;
            stacks?: string;
        };
        "adhocprofiles.v1.AdHocProfilesGetResponse": {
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
export type Amount = components['schemas']['Amount'];
export type BinaryRow = components['schemas']['BinaryRow'];
export type CallRow = components['schemas']['CallRow'];
export type Caller = components['schemas']['Caller'];
export type Cardinality = components['schemas']['Cardinality'];
export type Ceiling = components['schemas']['Ceiling'];
export type Change = components['schemas']['Change'];
export type ChangeList = components['schemas']['ChangeList'];
export type Checked = components['schemas']['Checked'];
export type CompactorStatus = components['schemas']['CompactorStatus'];
export type CompareRequest = components['schemas']['CompareRequest'];
export type Comparison = components['schemas']['Comparison'];
export type Cost = components['schemas']['Cost'];
export type CostList = components['schemas']['CostList'];
export type CreatedToken = components['schemas']['CreatedToken'];
export type DeleteBody = components['schemas']['DeleteBody'];
export type DeleteList = components['schemas']['DeleteList'];
export type DeleteState = components['schemas']['DeleteState'];
export type DeleteStatus = components['schemas']['DeleteStatus'];
export type Destination = components['schemas']['Destination'];
export type Deviation = components['schemas']['Deviation'];
export type Doubt = components['schemas']['Doubt'];
export type DownscaleStatus = components['schemas']['DownscaleStatus'];
export type EmptyReason = components['schemas']['EmptyReason'];
export type EnvironmentVerdict = components['schemas']['EnvironmentVerdict'];
export type Evidence = components['schemas']['Evidence'];
export type ExcludedBlock = components['schemas']['ExcludedBlock'];
export type Excused = components['schemas']['Excused'];
export type Explanation = components['schemas']['Explanation'];
export type Finding = components['schemas']['Finding'];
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
export type Limit = components['schemas']['Limit'];
export type LimitValues = components['schemas']['LimitValues'];
export type LineRow = components['schemas']['LineRow'];
export type ListedToken = components['schemas']['ListedToken'];
export type Measure = components['schemas']['Measure'];
export type MemberReport = components['schemas']['MemberReport'];
export type MergeStatus = components['schemas']['MergeStatus'];
export type MissingKind = components['schemas']['MissingKind'];
export type Moment = components['schemas']['Moment'];
export type NextStep = components['schemas']['NextStep'];
export type Note = components['schemas']['Note'];
export type Objection = components['schemas']['Objection'];
export type Overview = components['schemas']['Overview'];
export type PackageRow = components['schemas']['PackageRow'];
export type Part = components['schemas']['Part'];
export type Place = components['schemas']['Place'];
export type PlacedFunction = components['schemas']['PlacedFunction'];
export type Prices = components['schemas']['Prices'];
export type PushOutcome = components['schemas']['PushOutcome'];
export type PutParameters = components['schemas']['PutParameters'];
export type Reading = components['schemas']['Reading'];
export type ReadingsParameters = components['schemas']['ReadingsParameters'];
export type Receipt = components['schemas']['Receipt'];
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
export type UntestedFunction = components['schemas']['UntestedFunction'];
export type UsageReport = components['schemas']['UsageReport'];
export type UsageRow = components['schemas']['UsageRow'];
export type Verdict = components['schemas']['Verdict'];
export type Waste = components['schemas']['Waste'];
export type WholeHours = components['schemas']['WholeHours'];
export type WorkChange = components['schemas']['WorkChange'];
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
