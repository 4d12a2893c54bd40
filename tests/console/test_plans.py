"""`config apply` in a uniform cluster, and from one installation to another."""

import re
from pathlib import Path
from subprocess import CompletedProcess

from nodes import PATIENCE, QUICK, Cluster, Queue, wait_until

INIT_OPTIONS = ["--uniform", "--replicas=3"]


def dry_run(cluster: Cluster, qmgr: str, file: Path) -> tuple[int, str]:
    """Asks the first node, which may have to forward the check."""
    options = [f"--url={cluster.url('QM1')}", f"--qmgr={qmgr}", "--dry-run"]
    result = cluster.attempt("config", "apply", str(file), *options)
    return result.returncode, result.stderr.decode()


def on_second(nodes: Cluster, *arguments: str) -> CompletedProcess[bytes]:
    return nodes.attempt(*arguments, f"--url={nodes.url('QM2')}", "--qmgr=QM2")


def test_a_dry_run_asks_every_member(cluster: Cluster, tmp_path: Path) -> None:
    name, file = cluster.queue("QM1").name, tmp_path / "file"
    file.write_text(f"ALTER QLOCAL({name}) USAGE(BACKOUT)")
    assert dry_run(cluster, "QM2", file) == (0, "")
    Queue(cluster, "QM3", f"{name}@QM3").put("waiting")
    status, error = dry_run(cluster, "QM2", file)
    assert status == 3
    assert f"{name} on member QM3 not empty" in error


def test_a_dry_run_finds_a_subscription_of_another_member(cluster: Cluster, tmp_path: Path) -> None:
    subscription, file = "DEFINE SUB(TAKEN) TOPICSTR('news') DESTCLAS(MANAGED)", tmp_path / "file"
    cluster.mqsc("QM3", subscription)
    file.write_text(subscription)
    status, error = dry_run(cluster, "QM2", file)
    assert status == 3
    assert "Subscription TAKEN exists on member QM3" in error


def test_a_forwarded_plan_changes_all_members_and_reopens_their_queues(
    cluster: Cluster, tmp_path: Path
) -> None:
    cluster.mqsc("QM1", *(f"DEFINE QLOCAL(P.{name})" for name in ("GONE", "KEPT", "FULL")))
    file = tmp_path / "file"
    changes = "DELETE QLOCAL(P.GONE)\nALTER QLOCAL(P.KEPT) USAGE(BACKOUT)\nDEFINE QLOCAL(P.NEW)\n"
    apply = ["config", "apply", str(file), "--yes", f"--url={cluster.url('QM1')}", "--qmgr=QM2"]

    def queues() -> list[list[str]]:
        shown = (cluster.mqsc(f"QM{n}", "DISPLAY QLOCAL(P.*)") for n in (1, 2, 3))
        return [re.findall(r"QUEUE\(P\.(\w+)\)", text) for text in shown]

    Queue(cluster, "QM3", "P.FULL@QM3").put("waiting")
    file.write_text(changes + "ALTER QLOCAL(P.FULL) USAGE(BACKOUT)")
    assert cluster.attempt(*apply).returncode == 3
    assert queues() == [["FULL", "GONE", "KEPT"]] * 3
    file.write_text(changes)
    cluster.run(*apply)
    assert queues() == [["FULL", "KEPT", "NEW"]] * 3
    for qmgr in ("QM1", "QM2", "QM3"):
        Queue(cluster, qmgr, f"P.KEPT@{qmgr}").put("open again")


def test_a_file_that_leaves_the_cluster_changes_no_other_member(tmp_path: Path) -> None:
    file, subscription = tmp_path / "file", "DEFINE SUB(S) TOPICSTR('s') DESTCLAS(MANAGED)"
    with Cluster(2, "--uniform") as pair:
        pair.start()
        pair.mqsc("QM1", "DEFINE QLOCAL(SHARED)", subscription)
        before = pair.cli("QM1", "config", "export")
        file.write_text("DELETE QLOCAL(SHARED)\nDEFINE QLOCAL(OWN)\nALTER QMGR UNICLUS('')")
        pair.cli("QM2", "config", "apply", str(file), "--yes")
        assert pair.cli("QM1", "config", "export") == before
        assert "UNICLUS" not in pair.cli("QM2", "config", "export")

        for command, cause in (
            (subscription, "exists on member QM1"),
            ("DEFINE QLOCAL(SHARED)", "Run ALTER QMGR UNICLUS first"),
        ):
            file.write_text(f"ALTER QMGR UNICLUS(UNIFORM)\n{command}")
            status, error = dry_run(pair, "QM2", file)
            assert status == 3
            assert cause in error


def test_a_member_that_restarts_during_a_deletion_strands_no_message() -> None:
    with Cluster(3, "--uniform", election_timeout=QUICK) as nodes:
        nodes.start()
        nodes.mqsc("QM1", "DEFINE QLOCAL(X)")
        wait_until(lambda: on_second(nodes, "get", "X").returncode, 4)
        with nodes.node("QM3").frozen():
            deletion = nodes.spawn("QM1", "mqsc", "-e", "DELETE QLOCAL(X)")
            wait_until(lambda: b"2052" in on_second(nodes, "get", "X").stderr)
            nodes.node("QM2").restart()
            wait_until(lambda: on_second(nodes, "put", "X", "kept", "--persistent").returncode, 0)
        assert deletion.wait(PATIENCE) == 10
        assert on_second(nodes, "get", "X").stdout == b"kept"


def test_a_portable_export_fits_another_installation(
    cluster: Cluster, single: Cluster, tmp_path: Path
) -> None:
    receiver = "CHANNEL(TO.HERE) CHLTYPE(CLUSRCVR)"
    cluster.mqsc("QM1", "ALTER QMGR MAXUMSGS(77)", f"DEFINE {receiver} CONNAME('127.0.0.1(1)')")
    single.start()
    file = tmp_path / "file"
    file.write_text(cluster.cli("QM1", "config", "export"))
    status, error = dry_run(single, "QM1", file)
    assert status == 3
    assert 'there is no node "node2"' in error

    file.write_text(cluster.cli("QM1", "config", "export", "--portable"))
    assert cluster.cli("QM1", "config", "diff", str(file), "--prune") == ""
    single.cli("QM1", "config", "apply", str(file), "--prune", "--yes")
    assert single.cli("QM1", "config", "export", "--portable") == file.read_text()
    applied = single.cli("QM1", "config", "export")
    assert "MAXUMSGS(77)" in applied
    assert "127.0.0.1(1)" not in applied
