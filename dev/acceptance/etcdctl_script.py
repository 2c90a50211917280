"""The commands of etcdctl, in the order in which they run on a new cluster."""

import re
import tempfile

import requests

from dev.acceptance.processes import Failure, wait_for
from dev.acceptance.transcript import Transcript

LEASE_IN_KEY = r"(?<=/)[0-9a-f]+"


def keys(t: Transcript) -> None:
    t.run_all("""
        version
        get missing -w json
        put fruit/apple red
        put fruit/banana yellow
        put fruit/cherry dark
        put fruit/apple green --prev-kv
        put vegetable/leek '' -w json
        put fruit/banana --ignore-value
        put missing --ignore-value
        put '' empty
        get fruit/apple
        get fruit/apple -w json
        get fruit/apple -w fields
        get fruit/apple --hex
        get fruit/apple --rev 2 --print-value-only
        get fruit/apple --rev 1000
        get fruit/apple --consistency s
        get fruit/a fruit/c
        get fruit/ --prefix --keys-only
        get fruit/ --prefix --limit 2 -w json
        get fruit/ --prefix --order DESCEND
        get fruit/ --prefix --sort-by MODIFY
        get fruit/ --prefix --sort-by VALUE --limit 1
        get fruit/c --from-key
        get '' --prefix
        get fruit/ --prefix --count-only -w fields
        get fruit/ --prefix --stream --limit 2 -w json
        del missing
        del fruit/cherry --prev-kv
        del vegetable/ --prefix -w json
        del z --from-key
    """)
    t.run("put lines", stdin="one\ntwo\n")
    t.run("get lines")
    t.run("put large", stdin="x" * 1_500_000)
    t.run("put too-large", stdin="x" * 1_600_000)
    t.run("del large")


def transactions(t: Transcript) -> None:
    request = 'value("fruit/apple") = "green"\n\nput fruit/apple ripe\nget fruit/apple\n\ndel lines\n\n'
    t.run("txn", stdin=request)
    t.run("txn -w json", stdin=request)
    t.run("txn -i", stdin='mod("new") = "0"\nversion("fruit/apple") > "1"\n\nput new 1\n\nget new\n\n')
    t.run("txn --interactive=false", stdin="\nput twice 1\nput twice 2\n\n\n")


def watches(t: Transcript) -> None:
    with t.background("watch fruit/ --prefix --rev 2 --prev-kv") as output:
        output.wait_for("ripe\n")
        t.run("put fruit/date sweet")
        output.wait_for("sweet\n")
    with t.background("watch new --rev 1 -w json") as output:
        output.wait_for("\n")
    with t.background("watch -i", stdin="watch fruit/date --rev 1\n") as output:
        output.wait_for("sweet\n")
    with t.background("watch new --rev 1 -- printenv ETCD_WATCH_EVENT_TYPE ETCD_WATCH_KEY") as output:
        output.wait_for('"new"\n')


def compaction(t: Transcript) -> None:
    t.run_all("""
        compaction 4
        compaction 4
        compaction 1000
        compaction 5 --physical
        get fruit/apple --rev 4
        get fruit/apple --rev 5
        watch fruit/apple --rev 4
    """)


def leases(t: Transcript) -> None:
    granted = t.peek("lease grant 600")
    t.name("lease", find_id(r"lease (\w+) granted", granted))
    t.record("lease grant 600", granted)
    t.run_all("""
        put leased 1 --lease <lease>
        put leased 2 --ignore-lease
        put leased 3 --lease 1234
        get leased -w json
        lease timetolive <lease> --keys
        lease list
        lease keep-alive <lease> --once
    """)
    with t.background("lease keep-alive <lease>") as output:
        output.wait_for("\n")
    t.run_all("""
        lease revoke <lease>
        lease revoke <lease>
        lease timetolive <lease>
        lease keep-alive <lease> --once
        lease grant 9000000001
        get leased
    """)


def locks(t: Transcript) -> None:
    def wait_for_two(prefix: str) -> None:
        wait_for("two keys", lambda: t.peek(f"get {prefix} --prefix --keys-only").count(prefix) == 2)

    t.run("lock door echo inside")
    with t.background("lock door", hide=LEASE_IN_KEY) as owner:
        owner.wait_for("\n\n")
        with t.background("lock door echo never"):
            wait_for_two("door/")
    with t.background("elect mayor ada", hide=LEASE_IN_KEY) as leader:
        leader.wait_for("ada\n")
        with t.background("elect mayor --listen", hide=LEASE_IN_KEY) as observer:
            observer.wait_for("ada\n")
    t.run("get door/ --prefix")
    t.run("get mayor/ --prefix")


def mirror(t: Transcript) -> None:
    t.name("destination", t.cluster.nodes[1].client_url)
    # Every 30 s, the command prints how many keys it has copied.
    with t.background("make-mirror --prefix fruit/ --dest-prefix copy/ <destination>", hide=r"(?s)\A.*"):
        wait_for("the copy", lambda: "sweet" in t.peek("get copy/date"))
        t.peek("put fruit/elder black")
        wait_for("the change", lambda: "black" in t.peek("get copy/elder"))
    t.run("get copy/ --prefix")


def maintenance(t: Transcript) -> None:
    t.run("endpoint health")
    t.run("endpoint health --cluster", unordered=True)
    t.cluster.make_leader(t.cluster.nodes[0])
    t.run("move-leader <n1>")
    t.cluster.make_leader(t.cluster.nodes[1])
    t.run("move-leader <n2>")
    # Hides the sizes from the database to the quota, and the term and the indexes.
    varying = r"[\d.]+ [kM]?B, .* [MGT]B|(?<=, )\d+, \d+, \d+(?=, )"
    t.run("endpoint status", hide=varying)
    t.run("endpoint status --cluster", hide=varying, unordered=True)
    # The hash depends on the store, but all members must have the same.
    first_hash = t.peek("endpoint hashkv --rev 8").split(", ")[1]
    t.run("endpoint hashkv --rev 8 --cluster", hide=rf"(?<=, ){first_hash}\b", unordered=True)
    t.run("endpoint hashkv --rev 2")
    t.name("file", f"{tempfile.mkdtemp()}/backup")
    t.run_all("""
        defrag
        defrag --cluster
        snapshot save <file>
    """)


def alarms(t: Transcript) -> None:
    node = t.cluster.nodes[0]
    t.run("alarm list")
    alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(t.cluster.read_id(node))}
    requests.post(f"{node.client_url}/v3/maintenance/alarm", json=alarm, timeout=60).raise_for_status()
    t.run_all("""
        alarm list
        put full 1
        get new
        del new
        endpoint health
        alarm disarm
        alarm list
        put full 2
    """)


def members(t: Transcript) -> None:
    t.run("member list", unordered=True)
    t.run("member remove 1234")
    node = t.cluster.plan_node()
    t.name("peer", node.peer_url)
    t.name("used", t.cluster.nodes[0].peer_url)
    # etcd refuses changes until its members have been connected for 5 s.
    added = t.retry("member add n3 --learner --peer-urls <peer>")
    t.name("n3", find_id(r"Member +(\w+) added", added))
    t.record("member add n3 --learner", added.replace(",", "\n").replace('"', "\n"), unordered=True)
    t.run("member list", unordered=True)
    t.run("member add n4 --peer-urls <used>")
    t.run("member promote <n3>")
    t.cluster.start_node(node, state="existing")
    t.record("member promote <n3>", t.retry("member promote <n3>"))
    t.cluster.wait_until_healthy()
    t.run("member promote <n3>")
    t.run("member update <n3> --peer-urls <peer>")
    t.run("member list", unordered=True)
    t.record("member remove <n3>", t.retry("member remove <n3>"))
    t.run("member list", unordered=True)
    node.kill()


def users(t: Transcript) -> None:
    t.run_all("""
        auth status
        auth enable
        user add root:secret
        user add ada:first
        user add ada:again
        user add service --no-password
        role add reader
        role add reader
        role grant-permission reader read fruit/ --prefix
        role grant-permission reader readwrite new
        role grant-permission reader write a c
        role grant-permission missing read a
        role get reader
        user grant-role ada reader
        user grant-role ada missing
        user get ada
        user get ada --detail
        user get missing
        user list
        role list
    """)
    t.run("user passwd ada --interactive=false", stdin="second\n")
    t.run_all("""
        auth enable
        get fruit/apple
        get fruit/apple --user ada:first
        get fruit/apple --user ada:second
        put fruit/apple mine --user ada:second
        put new mine --user ada:second
        user list --user ada:second
        user get root --user root:secret
        user delete root --user root:secret
        role revoke-permission reader fruit/ --prefix --user root:secret
        role revoke-permission reader fruit/ --prefix --user root:secret
        get fruit/apple --user ada:second
        user revoke-role ada reader --user root:secret
        user revoke-role ada reader --user root:secret
        role delete reader --user root:secret
        user delete ada --user root:secret
        auth status --user root:secret
        auth disable --user root:secret
        user list
        get new
    """)


def find_id(pattern: str, output: str) -> int:
    if match := re.search(pattern, output):
        return int(match[1], 16)
    raise Failure(f"no id in {output!r}")


PARTS = [keys, transactions, watches, compaction, leases, locks, mirror, maintenance, alarms, members, users]
