"""The made-up stories. Most faults begin five minutes before the end of the range."""
import math
from collections.abc import Callable

from . import Truth
from .made_up import MIX, SERVE, Activity, Moment, Story

MIB = 1 << 20
LOOP = "main.main;main.retryLoop"
JOB = "main.main;main.refreshPrices;encoding/json.Unmarshal"
RANK = SERVE + "main.search;main.rank"
QUERY = SERVE + "main.query;runtime.selectgo"
WORKER = "main.worker;runtime.chanrecv1"
LEADER = "main.main;main.replicate"
LEAK = "main.main;main.remember"
COMPILER = "Thread::call_run;CompileBroker::compiler_thread_loop;C2Compiler::compile_method"
COLLECTOR = "runtime.gcBgMarkWorker;runtime.gcDrain"
POOL = "database/sql.(*DB).QueryContext;database/sql.(*DB).conn;runtime.selectgo"


def has_begun(at: Moment) -> bool:
    return at.is_in_last(5)


def serve_with_pool(cores: float, wait: Callable[[int], float]) -> Activity:
    """Each of three handlers waits for the pool of connections, by `wait` of its index."""
    activity = Activity(cores)
    for index, handler in enumerate(["listOrders", "checkout", "search"]):
        activity.add(f"{SERVE}main.{handler};{POOL}", wait(index), "block")
    return activity


def hold(mebibytes: float, stack: str = LEAK) -> Activity:
    return Activity(0.3).add("main.main;main.loadCatalog", 60 * MIB, "memory").add(stack, mebibytes * MIB, "memory")


def saw(at: Moment, minutes: float) -> Activity:
    """A heap fills for `minutes`, and is then collected. Each pod has its own phase."""
    return hold(140 + 500 * ((at.minute / minutes + at.draw(1e6)) % 1), "main.main;main.buffer")


def deploy(at: Moment, minutes: float, act: Callable[[float], Activity], pods: int = 2) -> Activity | None:
    """Version 1.1 replaces the first `pods`, `minutes` before the end. `act` takes the age of a pod in minutes."""
    is_new = at.pod >= pods
    if is_new != at.is_in_last(minutes):
        return None
    activity = act(at.minute + minutes if is_new else 1000)
    activity.labels["version"] = "1.1" if is_new else "1.0"
    return activity


def warm_up(age: float) -> Activity:
    cold = math.exp(-age / 2)
    return Activity(0.3).add(COMPILER, 0.002 + cold).add(RANK, 0.5 * cold)


def fill_cache(age: float) -> Activity:
    return hold(400 * (1 - math.exp(-age / 10)), "main.main;main.fillCache")


def favour_search(factor: float) -> Activity:
    """One endpoint runs `factor` times as often, and so waits and allocates that much more."""
    activity = serve_with_pool(0.3, lambda index: 0.2 * (factor if index == 2 else 1)).add(JOB, 0.5).add(RANK, 20 * MIB * factor, "alloc")
    for stack, share in MIX.items():
        activity.add(SERVE + stack, 0.3 * share * (factor - 1) * stack.startswith("main.search"))
    return activity


def lose_traffic(at: Moment) -> Activity:
    """Eight workers are busy for most of the time, until the traffic falls."""
    traffic = 0.4 if at.is_in_last(20) else 1
    return serve_with_pool(traffic, lambda _: 0.1 * traffic).add(WORKER, 8 - 7 * traffic, "block")


def contend(at: Moment) -> Activity:
    waiting = 0.01 + 3 * has_begun(at)
    activity = Activity(0.3).add(QUERY, 0.4, "block").add(SERVE + "main.reserve;sync.(*Mutex).Lock", waiting, "block")
    return activity.add(SERVE + "main.release;sync.(*Mutex).Unlock", waiting, "mutex")


def deadlock(at: Moment) -> Activity:
    """The threads of a JVM have the same wall clock in all, wherever they wait."""
    stuck = 8 * (at.pod == 1 and has_begun(at))
    activity = Activity(0.01 if stuck else 0.3).add("java/lang/Thread.run;jdk/internal/misc/Unsafe.park", 40 - stuck, "wall")
    return activity.add("java/lang/Thread.run;com/acme/Accounts.transfer;ObjectMonitor::enter", 0.02 + stuck, "wall")


def use_tomcat(idle: float, logging: float) -> Activity:
    """The access log is written outside of the servlet, so its stacks have neither own code nor a known entry."""
    worker = "java/lang/Thread.run;org/apache/tomcat/util/threads/ThreadPoolExecutor.runWorker;"
    serve = "org/apache/coyote/http11/Http11Processor.service;org/apache/catalina/connector/CoyoteAdapter.service;"
    activity = Activity(0.3).add("java/lang/Thread.run;com/acme/Cache.sweep;java/lang/Thread.sleep", 1, "wall")
    activity.add(worker + "org/apache/tomcat/util/threads/TaskQueue.take;jdk/internal/misc/Unsafe.park", idle, "wall")
    return activity.add(worker + serve + "org/apache/catalina/valves/AccessLogValve.log;ObjectMonitor::enter", logging, "wall")


def queue_goroutines(requests: float) -> Activity:
    """Each waiting request has three helpers for its two connections."""
    activity = Activity(0.3).add("main.main;runtime.gopark", 20, "goroutines")
    for helper in ["connReader).backgroundRead", "persistConn).readLoop", "persistConn).writeLoop"]:
        activity.add(f"net/http.(*{helper};runtime.gopark", requests, "goroutines")
    return activity.add(SERVE + "main.fetchPrice;net/http.(*Client).Do;runtime.gopark", requests, "goroutines")


def make_garbage(at: Moment) -> Activity:
    activity = Activity(0.5).add(COLLECTOR, 0.03 + 0.6 * has_begun(at))
    activity.add(SERVE + "main.listOrders;encoding/json.Marshal", 20 * MIB, "alloc").add(SERVE + "main.checkout;main.price", 10 * MIB, "alloc")
    return activity.add(SERVE + "main.copyAll;bytes.Clone", 300 * MIB * has_begun(at), "alloc")


def leak_until_replaced(at: Moment) -> Activity:
    life, age = divmod(at.minute - 7 * at.pod - 30 * at.chance, 80)
    activity = hold(10 + 10 * age)
    activity.labels["pod"] = f"pod-{at.pod}-{at.day}{life:.0f}"
    return activity


def release_in_staging(at: Moment) -> Activity:
    """Production has run the costly version all along."""
    is_new = at.pod > 0 or has_begun(at)
    return Activity(0.3, env="production" if at.pod else "staging", version="1.1" if is_new else "1.0").add(RANK, 0.3 * is_new)


def run_large_program(at: Moment) -> Activity:
    """A service has more pods and functions than a grid holds."""
    layers = ";".join(f"main.layer{number}" for number in range(80))
    return Activity(0.1).add(layers, 0.3).add(LOOP, 0.5 * (at.pod == 17 and has_begun(at)))


def hold_pool(at: Moment) -> Activity:
    """A slow query holds all connections, so the other handlers wait for longer than it does."""
    activity = serve_with_pool(0.3, lambda index: 0.01 + (0.5 if index == 2 else 3) * has_begun(at))
    return activity.add(SERVE + "main.search;database/sql.(*DB).QueryContext;github.com/lib/pq.(*conn).recv", 0.01 + 2 * has_begun(at), "block")


def fade(age: float) -> Activity:
    return Activity(0.3).add(RANK, 0.5 ** (age / 4) if age >= 0 else 0)


def loop_and_die(at: Moment) -> Activity | None:
    is_sick = at.pod == 1 and at.is_in_last(12)
    return None if is_sick and at.is_in_last(4) else Activity(0.3).add(LOOP, is_sick)


def fault(kind: str, *names: str, harm: str | None = "") -> Truth:
    return Truth(True, kind, names, is_whole=True, harm=harm)


def note(kind: str, *names: str) -> Truth:
    """A lead without a red mark, because it is harmless or has ended."""
    return Truth(False, kind, names, is_whole=True)


OF_LEADER = Truth(is_whole=True, false_finding="outlier")
HEALTHY = [
    Story("steady", lambda at: Activity(0.3)),
    Story("busier", lambda at: Activity(0.3 + 0.4 * at.is_in_last(5 + 40 * at.chance)), note("work", "grew alike"), earlier_days=1),
    Story("busier-endpoint", lambda at: favour_search(6 if at.is_in_last(15) else 1)),
    Story("wakes-up", lambda at: Activity(0.5 * at.is_in_last(20)).add("runtime.mcall;runtime.schedule", 0.004)),
    Story("daily-cycle", lambda at: Activity(0.6 + 0.4 * math.sin(at.minute / 30 + 6 * at.chance)), earlier_days=1),
    Story("daily-job", lambda at: Activity(0.3).add(JOB, at.minute >= -4 - 30 * at.chance), earlier_days=1),
    Story("cron", lambda at: Activity(0.3).add(JOB, (at.minute + 15 * at.chance) % 15 < 2)),
    Story("small-cron", lambda at: Activity(1).add(JOB, 0.25 * (at.minute % 20 >= 16))),
    Story("hourly-job", lambda at: Activity(0.3).add(JOB, at.minute % 60 >= 56 - 15 * at.chance), minutes=200),
    Story("job-on-any-pod", lambda at: Activity(0.3).add(JOB, at.minute // 20 % 3 == at.pod and at.minute % 20 >= 16), pods=3),
    Story("sparse", lambda at: Activity(0.001 + 0.3 * at.draw(1) * (at.draw(0.5) < 0.06)), pods=1),
    Story("autoscaled", lambda at: Activity(0.4) if at.pod < 2 or at.is_in_last(30 - 5 * at.pod) else None, pods=5),
    Story("fewer-pods", lambda at: deploy(at, 30, lambda _: Activity(0.6 if at.pod == 2 else 0.3)), pods=3),
    Story("redeployed-jvm", lambda at: deploy(at, 4 + 20 * at.chance, warm_up), pods=4),
    Story("slow-warm-up", lambda at: deploy(at, 14, fade), pods=4),
    Story("purged-cache", lambda at: fade(at.minute + 8), note("warm_up")),
    Story("scaled-down", lambda at: None if at.pod == 2 and at.is_in_last(10) else Activity(0.3), pods=3),
    Story("loads-classes", lambda at: deploy(at, 6, lambda age: Activity(0.3).add("java/lang/ClassLoader.loadClass", 0.3 * (age < 8))), pods=4),
    Story("two-versions", lambda at: Activity(0.3, version=f"1.{at.pod}").add(RANK, 0.3 * at.pod)),
    Story("renamed", lambda at: deploy(at, 20, lambda _: Activity(0.3).add(f"{SERVE}main.search;main.score{at.pod // 2}", 0.3)), pods=4),
    # Only earlier days tell a leader from a pod that was born bad, and the check for outliers does not read them.
    Story("leader", lambda at: Activity(0.1).add(LEADER, at.pod == 0), OF_LEADER, pods=3, earlier_days=1),
    Story("leader-on-first-day", lambda at: Activity(0.1).add(LEADER, at.pod == 0), OF_LEADER, pods=3, minutes=150, red_minutes=10),
    Story("new-leader", lambda at: Activity(0.1).add(LEADER, at.pod == at.is_in_last(15)), OF_LEADER, pods=3, red_minutes=16),
    Story("sidecar", lambda at: Activity(0.3, container="app") if at.pod else Activity(0, container="proxy").add("main.forward", 0.8), pods=4),
    Story("sleeps-at-night", lambda at: Activity(0.3) if at.minute < -20 else None, pods=1, earlier_days=1),
    Story("incident-yesterday", lambda at: Activity(0.3).add(LOOP, 4 * (at.day == 1)), pods=1, earlier_days=1),
    Story("always-waits", lambda at: Activity(0.3).add(QUERY, 0.4, "block")),
    Story("longer-waits", lambda at: Activity(0.3).add(QUERY, 0.4 + 0.3 * has_begun(at), "block")),
    Story("noisy-waits", lambda at: serve_with_pool(0.3, lambda index: 0.05 * math.exp(2.5 * at.draw(1 + index) + at.draw(7))), pods=3),
    Story("bursty-waits", lambda at: serve_with_pool(0.3, lambda _: 0.05 + 0.5 * (at.draw(1) < 0.15))),
    Story("waits-follow-traffic", lambda at: serve_with_pool(0.3 + 0.45 * at.is_in_last(20), lambda _: 0.2 + 0.3 * at.is_in_last(20))),
    Story("idle-workers", lose_traffic),
    Story("more-idle-threads", lambda at: serve_with_pool(0.3, lambda _: 0.1).add("net/http.(*persistConn).writeLoop", 2 + 20 * has_begun(at), "block")),
    Story("grown-pool", lambda at: use_tomcat(200 if at.is_in_last(10) else 10, 0.01)),
    Story("heap-saws", lambda at: saw(at, 2 + 10 * at.chance), pods=3),
    Story("heap-saws-slowly", lambda at: saw(at, 15 + 20 * at.chance)),
    Story("cache-fills", lambda at: fill_cache(at.minute + 55), pods=1, minutes=55),
    Story("cache-refills", lambda at: deploy(at, 15, lambda age: hold(min(400, 20 * age), "main.main;main.fillCache")), pods=4),
    Story("random-walk", lambda at: Activity(0.1 + 0.2 * (at.draw(3) + at.draw(11) + at.draw(37))), earlier_days=1),
]

FAULTS = [
    Story("loop", lambda at: Activity(0.3).add(LOOP, has_begun(at)), fault("rise", "main.retryLoop", "5 minutes so far")),
    Story("long-loop", lambda at: Activity(0.3).add(LOOP, at.is_in_last(55)), fault("rise", "main.retryLoop"), pods=1),
    Story("endless-loop", lambda at: Activity(0.3).add(LOOP, at.day == 0), fault("rise", "main.retryLoop", "at least"), 1, 1, minutes=240),
    Story("as-yesterday", lambda at: Activity(0.3).add(LOOP, at.day < 2 and at.minute >= -5), fault("rise", "main.retryLoop"), 1, 3),
    Story("comes-and-goes", lambda at: Activity(0.3).add(LOOP, at.is_in_last(25) and at.minute % 10 >= 5), Truth(True, "rise", ("main.retryLoop",))),
    Story("ended-loop", lambda at: Activity(0.3).add(LOOP, -50 <= at.minute < -30), note("rise", "main.retryLoop", "for 20 minutes")),
    Story("loop-without-labels", lambda at: Activity(0.3, pod="", version="").add(LOOP, has_begun(at)), fault("rise", "main.retryLoop"), pods=1),
    Story("spike-without-labels", lambda at: Activity(0.3, pod="", version="").add(LOOP, -20 <= at.minute < -19), note("spike", "main.retryLoop"), pods=1),
    Story("spike", lambda at: Activity(0.3).add(LOOP, -20 <= at.minute < -19), note("spike", "main.retryLoop")),
    Story("slower", lambda at: Activity(1).add(RANK, 0.25 * has_begun(at)), fault("rise", "main.rank")),
    Story("large-function", lambda at: Activity(0.5).add(RANK, 0.35 + 0.32 * at.is_in_last(20)), fault("rise", "main.rank"), earlier_days=1),
    Story("retry-storm", lambda at: favour_search(20 if has_begun(at) else 1), Truth(True, "rise", ("main.search",))),
    Story("saturated", lambda at: Activity(0.2).add(RANK, 0.8) if has_begun(at) else Activity(0.7), fault("rise", r"0\.8\d+ cores per pod in main.rank", "rank")),
    Story("behind-a-job", lambda at: Activity(0.3).add(JOB, 0.5 * (at.minute >= -5)).add(RANK, 0.45 * has_begun(at)), fault("rise", "main.rank"), 2, 1),
    Story("bad-pod", lambda at: Activity(0.6).add(LOOP, at.pod == 1 and has_begun(at)), fault("rise", "on pod-1", "main.retryLoop"), pods=6),
    Story("born-bad", lambda at: Activity(0.5).add(RANK, at.pod == 1), fault("rise", "on pod-1", "main.rank"), pods=4),
    Story("follower", lambda at: Activity(0.02).add(LOOP, 0.8 * has_begun(at)) if at.pod else Activity(2), fault("rise", "on pod-1", "main.retryLoop")),
    Story("customer", lambda at: Activity(0.3).add(RANK, 0.5 * has_begun(at), customer="large"), fault("rise", "main.rank", "customer=large")),
    Story("release", lambda at: deploy(at, 5, lambda _: Activity(0.5).add(RANK, 0.15 * (at.pod >= 2))), fault("release", r"1\.1", "main.rank"), pods=4),
    Story("release-in-staging", release_in_staging, fault("release", r"1\.1 costs more than 1\.0", "main.rank"), pods=3),
    Story("rolled-back", lambda at: Activity(0.3, version="1.1").add(RANK, 0.5) if -40 <= at.minute < -20 else Activity(0.3),
          Truth(False, "release", ("main.rank",), is_whole=True, false_finding="regression")),
    Story("one-of-many-pods", run_large_program, fault("rise", "on pod-17", "main.retryLoop"), pods=60, minutes=20),
    Story("silent", lambda at: None if has_begun(at) else Activity(0.3), fault("silence", "no profiles for 5 minutes"), earlier_days=1),
    Story("long-silent", lambda at: Activity(0.3) if at.day else None, fault("silence", "at least"), 1, 1),
    Story("was-silent", lambda at: None if -40 <= at.minute < -25 else Activity(0.3), note("silence", "no profiles for 15 minutes")),
    Story("crash-loop", lambda at: None if at.is_in_last(15) and (at.minute + at.pod) % 3 else Activity(0.3), fault("silence", "restart"), minutes=200),
    Story("hangs", lambda at: Activity(0.006 if has_begun(at) else 0.3), fault("fall")),
    Story("one-pod-hangs", lambda at: Activity(0.006 if at.pod == 1 and has_begun(at) else 0.3), fault("fall", "on pod-1"), pods=3),
    Story("pod-dies", loop_and_die, Truth(True, "pod", ("main.retryLoop", "pod-1 have stopped")), pods=3),
    Story("recovered", lambda at: Activity(0.1).add(LOOP, 2 * (-50 <= at.minute < -20)), note("rise", "main.retryLoop")),
    Story("long-hang", lambda at: Activity(0.3 if at.day else 0.006), fault("fall", "at least"), 1, 2),
    Story("lock", contend, fault("waiting", "main.reserve", "locks|Mutex delay")),
    Story("deadlock", deadlock, fault("waiting", "on pod-1", "Accounts.transfer"), pods=3, minutes=200),
    Story("pool", lambda at: serve_with_pool(0.3, lambda _: 0.01 + 2 * has_begun(at)), fault("waiting", "QueryContext", "called by", "main.checkout")),
    Story("pile-up", lambda at: serve_with_pool(0.3, lambda _: 0.01 + 20 * has_begun(at)), fault("waiting", "QueryContext", harm="pile_up")),
    Story("stuck-log", lambda at: use_tomcat(0, 200) if has_begun(at) else use_tomcat(10, 0.01), fault("waiting", "AccessLogValve", harm="pile_up")),
    Story("few-goroutines", lambda at: queue_goroutines(25 * has_begun(at)), fault("rise", "main.fetchPrice", harm="pile_up")),
    Story("held-pool", hold_pool, fault("waiting", "main.search", "Other requests wait")),
    Story("first-wait", lambda at: serve_with_pool(0.3, lambda index: 2 * (index == 1 and has_begun(at))), fault("waiting", "main.checkout", "QueryContext")),
    Story("first-lock", lambda at: contend(at) if has_begun(at) else Activity(0.3), fault("waiting", "main.re(serve|lease)")),
    Story("wait-among-idle", lambda at: serve_with_pool(0.3, lambda _: 0.01 + 0.5 * has_begun(at)).add(WORKER, 100, "block"), fault("waiting", "QueryContext")),
    Story("young-leak", lambda at: hold(140 + 40 * max(0, at.minute + 16)), fault("growth", "main.remember", harm="exhaustion")),
    Story("fast-leak", lambda at: hold(100 * max(0, at.minute + 5)), fault("rise", "main.remember", harm="exhaustion")),
    Story("leak", lambda at: hold(5 * (at.minute + 100) * (at.pod == 1)), fault("growth", "on pod-1", "main.remember", harm="exhaustion"), pods=3),
    Story("slow-leak", lambda at: hold(400 + 3 * max(0, at.minute + 70)), fault("growth", "main.remember", harm=None), minutes=200),
    Story("replaced-pods", leak_until_replaced, fault("growth", "main.remember", harm=None), earlier_days=1, minutes=200),
    Story("garbage", make_garbage, fault("rise", "garbage collector", "main.copyAll", harm="exhaustion"), pods=1),
]
