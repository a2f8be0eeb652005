//! Checks that a comparison names both ends of a growth, with the stacks of Spring, Express and Go's `database/sql`.

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::OPTIONS;
use super::fleet::{SimulatedFleet, compare_fleets, compare_waits, normal};
use crate::compare::Comparison;
use crate::judge::explanation::CostGrowthExplanation;

type Costs = Vec<(String, f64)>;

const TOMCAT: &str = "java/lang/Thread.run;org/springframework/web/servlet/DispatcherServlet.doDispatch";
const PROXY: &str = "jdk/proxy2/$Proxy112.find;org/springframework/aop/framework/JdkDynamicAopProxy.invoke";
const LOG: &str = "org/jboss/logging/Logger.debugf;ch/qos/logback/classic/Logger.callAppenders";
const POOL: &str = "database/sql.(*DB).QueryContext;database/sql.(*DB).conn;runtime.selectgo";

/// Builds three pods with 30 profiles, in which each stack has its cost with 3 % of noise.
fn run(costs: &Costs) -> SimulatedFleet {
    let mut random = StdRng::seed_from_u64(costs.iter().map(|(_, cost)| cost).sum::<f64>().to_bits());
    let cost = |_, _, stack: usize| costs[stack].1 * (0.03 * normal(&mut random)).exp();
    let fleet = SimulatedFleet::flat(1, &vec![""; costs.len()], [3, 30], cost);
    let stacks = costs.iter().map(|(stack, _)| stack.split(';').map(str::to_owned).collect()).collect();
    SimulatedFleet { stacks, ..fleet }
}

/// The function that the summary of a comparison blames.
struct NamedGrowth {
    function: String,
    explanation: CostGrowthExplanation,
    is_proven: bool,
    text: String,
}

impl Comparison {
    fn name_growth(&self) -> Option<NamedGrowth> {
        let mut found = self.clone();
        let culprit = found.regression_culprit_mut()?;
        Some(NamedGrowth {
            function: culprit.name.to_owned(),
            explanation: culprit.explanation.clone(),
            is_proven: self.regressions.iter().any(|it| it.function == culprit.name),
            text: format!("{} {}", self.headline, self.summary),
        })
    }
}

fn name_growth(before: &Costs, after: &Costs) -> NamedGrowth {
    let found = compare_fleets([&run(before), &run(after)], &OPTIONS);
    found.name_growth().unwrap_or_else(|| panic!("nothing is named: {}", found.summary))
}

fn serve_java(more: impl IntoIterator<Item = (String, f64)>) -> Costs {
    let callees =
        ["org/postgresql/Statement.run", "java/util/HashMap.put", "com/fasterxml/Bean.write", "java/lang/String.trim"];
    let mut costs = Costs::new();
    for handler in ["recent", "search", "cancel"] {
        costs.extend(callees.map(|callee| (format!("{TOMCAT};com/acme/Orders.{handler};{callee}"), 0.02)));
    }
    costs.extend(more);
    costs
}

#[test]
fn debug_logging_below_a_proxy_is_told_as_the_logger() {
    let with_logging = |cost: f64| {
        let sites =
            (0..5).map(|site| format!("{TOMCAT};com/acme/Orders.recent;{PROXY};org/hibernate/Loader.step{site}"));
        serve_java(sites.flat_map(|site| {
            [(format!("{site};{LOG}"), cost), (format!("{site};java/lang/String.format"), cost / 3.0), (site, 0.005)]
        }))
    };
    let named = name_growth(&with_logging(0.0001), &with_logging(0.03));
    assert_eq!(named.function, "com/acme/Orders.recent", "{}", named.text);
    assert!(named.text.contains("most of that is in org/jboss/logging/Logger.debugf"), "{}", named.text);
}

#[test]
fn a_callee_that_all_handlers_share_is_named_with_its_callers() {
    let with_logging = |cost: f64| {
        serve_java(
            ["recent", "search"].map(|handler| (format!("{TOMCAT};com/acme/Orders.{handler};{PROXY};{LOG}"), cost)),
        )
    };
    let mut named = name_growth(&with_logging(0.001), &with_logging(0.1));
    assert_eq!(named.function, "org/jboss/logging/Logger.debugf", "{}", named.text);
    named.explanation.callers.sort();
    assert_eq!(named.explanation.callers, ["com/acme/Orders.recent", "com/acme/Orders.search"]);
    assert!(named.text.contains("; it is called by com/acme/Orders."), "{}", named.text);
}

#[test]
fn an_unlisted_driver_behind_a_known_library_is_not_own_code() {
    let with_scan = |cost: f64| {
        serve_java([(format!("{TOMCAT};com/acme/Orders.recent;com/zaxxer/Pool.query;org/tinydb/Table.scan"), cost)])
    };
    assert_eq!(name_growth(&with_scan(0.02), &with_scan(0.3)).function, "com/acme/Orders.recent");
}

fn wait_for_pool(waits: [f64; 3]) -> SimulatedFleet {
    let stack = |handler: &str| format!("net/http.(*conn).serve;main.{handler};{POOL}");
    run(&["list", "quote", "reserve"].map(stack).into_iter().zip(waits).collect::<Costs>())
}

#[test]
fn waits_that_grow_alike_are_more_work_only_as_far_as_the_cpu_time_grew() {
    let calm = wait_for_pool([0.01; 3]);
    let exhausted = compare_waits([&calm, &wait_for_pool([2.0; 3])], Some(1.0));
    let named = exhausted.name_growth().unwrap();
    assert!(named.is_proven && named.function == "database/sql.(*DB).QueryContext", "{}", exhausted.summary);
    assert_eq!(named.explanation.callers.len(), 3, "{}", exhausted.summary);

    let busier = compare_waits([&calm, &wait_for_pool([0.02; 3])], Some(2.0));
    assert!(busier.work_change.is_some_and(|work| work > 0.9) && busier.name_growth().is_none(), "{}", busier.summary);

    let without_cpu = compare_waits([&calm, &wait_for_pool([2.0; 3])], None);
    assert!(without_cpu.work.is_none() && without_cpu.summary.contains("database/sql"), "{}", without_cpu.summary);
}

#[test]
fn a_wait_is_traced_to_its_library_also_if_nothing_waited_before() {
    for before in [0.0, 0.01] {
        let found = compare_waits([&wait_for_pool([before; 3]), &wait_for_pool([3.0, 0.01, 0.01])], Some(1.0));
        let named = found.name_growth().unwrap();
        assert_eq!(named.function, "main.list", "{}", found.summary);
        assert!(named.text.contains("most of that is in database/sql.(*DB).QueryContext"), "{}", named.text);
    }
}

#[test]
fn a_lock_in_the_logger_is_not_blamed_on_its_victims() {
    let lock = format!("{LOG};java/util/concurrent/locks/AbstractQueuedSynchronizer.acquire");
    let waits = |factor: f64| {
        run(&vec![
            (format!("{TOMCAT};com/acme/Orders.recent;com/zaxxer/Pool.getConnection"), 0.002),
            (format!("{TOMCAT};com/acme/Orders.recent;org/hibernate/Reader.readRow;{lock}"), factor),
            (format!("{TOMCAT};com/acme/Orders.search;{lock}"), 0.4 * factor),
        ])
    };
    let named = compare_waits([&waits(0.0), &waits(1.0)], Some(1.0)).name_growth().unwrap();
    assert_eq!(named.function, "ch/qos/logback/classic/Logger.callAppenders", "{}", named.text);
    assert_eq!(named.explanation.callers, ["com/acme/Orders.recent", "com/acme/Orders.search"]);
}

/// Three handlers of Express, which begin `shift` lines further down than usual. `search` is the self cost of the second.
fn serve_node(shift: usize, search: f64, traffic: f64) -> Costs {
    let mut costs = Costs::new();
    for (line, column, own) in [(30, 25, 0.02), (34, 20, search), (40, 20, 0.02)] {
        let line = line + shift;
        let handler =
            format!("./node_modules/router/index.js:handle:1;./app.js:(anonymous:L#{line}:C#{column}):{line}");
        costs.extend(["send", "render"].map(|name| (format!("{handler};./node_modules/ejs/index.js:{name}:1"), 0.03)));
        costs.push((handler, own));
    }
    costs.extend(["match", "parse", "split"].map(|name| (format!("./node_modules/router/index.js:{name}:1"), 0.03)));
    costs.into_iter().map(|(stack, cost)| (stack, cost * traffic)).collect()
}

#[test]
fn anonymous_handlers_are_told_apart_also_when_their_lines_move() {
    let before = serve_node(0, 0.02, 1.0);
    assert_eq!(name_growth(&before, &serve_node(0, 0.3, 1.0)).function, "./app.js:(anonymous:L#34:C#20):34");
    assert_eq!(name_growth(&before, &serve_node(3, 0.3, 1.0)).function, "./app.js:(anonymous:L#37:C#20):37");
    let moved = compare_fleets([&run(&before), &run(&serve_node(3, 0.02, 1.0))], &OPTIONS);
    assert!(moved.changed.is_empty(), "{}", moved.summary);
}

#[test]
fn a_function_is_not_given_a_higher_cost_than_the_whole_service() {
    let with_regex = |traffic: f64, cost: f64| {
        let mut costs = serve_node(0, 0.02, traffic);
        costs.push(("./node_modules/router/index.js:handle:1;./app.js:isValidEmail:24".to_owned(), cost));
        costs
    };
    // The three pods use 2.7 cores in the regular expression, and serve a third of the requests.
    let new = name_growth(&with_regex(1.0, 0.0), &with_regex(1.0 / 3.0, 0.9)).text;
    assert!(new.contains("is new and costs 2.7") || new.contains("is new and costs 2.69"), "{new}");
}

#[test]
fn a_headline_is_one_sentence_with_one_figure() {
    let with_scan =
        |cost: f64| serve_java([(format!("{TOMCAT};com/acme/Orders.recent;org/postgresql/Table.scan"), cost)]);
    let doubled: Costs = with_scan(0.1).into_iter().map(|(stack, cost)| (stack, 2.0 * cost)).collect();
    for (after, start, end) in [
        (with_scan(0.3), "com/acme/Orders.recent costs 1", "; most of that is in org/postgresql/Table.scan."),
        (with_scan(0.02), "org/postgresql/Table.scan costs ", " % less for the same work."),
        (doubled, "Total +", " %, but no function changed beyond the noise for the same work."),
    ] {
        let headline = compare_fleets([&run(&with_scan(0.1)), &run(&after)], &OPTIONS).headline;
        let figures = headline.split(' ').filter(|word| word.contains(|char: char| char.is_ascii_digit())).count();
        assert!(headline.starts_with(start) && headline.ends_with(end) && figures == 1, "{headline}");
    }
}
