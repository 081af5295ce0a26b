"""On a host, Bash runs the environment files. The entry points of the images take literal lines only."""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest

from compat.support import harness
from compat.support.skips import without_other_users

FLAG = "-Djute.maxbuffer=9999"
needs_root = without_other_users()


@pytest.fixture
def run(tmp_path):
    """Runs the program in a directory that has a zoo.cfg."""
    (tmp_path / "zoo.cfg").write_text(
        f"dataDir={tmp_path}/data\nclientPort={harness.free_port()}\nclientPortAddress=127.0.0.1\npreAllocSize=64\n"
    )
    env = {"PATH": os.environ["PATH"], "ZOOCFGDIR": str(tmp_path), "ZOO_LOG_DIR": str(tmp_path), "UNWANTED": "1"}

    def run(*words):
        command = [harness.binary().resolve(), *words]
        return subprocess.run(command, env=env, cwd=tmp_path, check=False, capture_output=True, text=True, timeout=60)

    return run


@pytest.mark.parametrize(
    "text",
    [
        f'case "$1" in print-*) JVMFLAGS={FLAG} ;; esac',
        f'add() {{ JVMFLAGS+=" $1"; }}; eval "add $(echo {FLAG})"',
        f'set -eux; IFS=:; declare JVMFLAGS=$(echo {FLAG}); echo noise; trap "echo noise" EXIT; exec >/dev/null',
        f'cd "$(dirname "${{BASH_SOURCE[0]}}")"; mkdir b; echo JVMFLAGS={FLAG} >b/java.env; ZOOCFGDIR=$PWD/b',
        f'JAVA_OPTS="{FLAG} -Dzookeeper.skipACL=yes"; JVMFLAGS=$JAVA_OPTS',
        f"set -a; JAVA_TOOL_OPTIONS=-Dzookeeper.skipACL=yes; JVMFLAGS={FLAG}",
        f"PWD=changeit; JVMFLAGS={FLAG}",
        f"JVMFLAGS={FLAG}; (exit 1); return 1",
    ],
)
def test_a_file_sets_a_flag(run, tmp_path, text):
    (tmp_path / "zookeeper-env.sh").write_text(text)
    done = run("control", "print-cmd")
    assert done.returncode == 0 and FLAG in done.stdout and "noise" not in done.stdout, done


def test_java_env_sees_the_path_of_the_configuration(run, tmp_path):
    (tmp_path / "java.env").write_text(f'if grep -q dataDir "$ZOOCFG"; then JVMFLAGS={FLAG}; fi')
    assert FLAG in run("control", "print-cmd").stdout


def test_a_warning_that_does_not_fit_on_the_log_disk_does_not_stop_the_start(run, tmp_path):
    (tmp_path / "java.env").write_text("JAVA_OPTS=-Dzookeeper.skipACL=yes")
    run("control", "start")
    run("control", "stop")
    (log,) = tmp_path.glob("*.out")
    assert "not applied" in log.read_text()
    log.unlink()
    log.symlink_to("/dev/full")
    started, stopped = run("control", "start"), run("control", "stop")
    log.unlink()
    assert started.returncode == 0 and "STOPPED" in stopped.stdout, (started, stopped)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ('A="\nJVMFLAGS=-Dzookeeper.sessionRequireClientSASLAuth=true\n', "java.env: line 1: "),
        (f"JVMFLAGS={FLAG}\nexit 0\n", "java.env line 2 ends the shell"),
        (f"\ufeffJVMFLAGS={FLAG}\n", "java.env line 1 has a byte-order mark"),
        (f"\nJVMFLAGS={FLAG}\r\n", "java.env line 2 has a carriage return"),
        (f"JVMFLAGS=-Xmx1g {FLAG}\n", "java.env line 1 fails in Bash, which loses -Djute.maxbuffer"),
    ],
)
def test_a_file_that_bash_cannot_apply_is_named_by_every_command(run, tmp_path, text, cause):
    (tmp_path / "java.env").write_text(text)
    for words, code in [
        (["control", "print-cmd"], 2),
        (["control", "stop"], 2),
        (["control", "status"], 1),
        (["check-config"], 2),
        (["check-config", "zoo.cfg"], 2),
        (["purge", "-n", "3"], 1),
    ]:
        done = run(*words)
        assert done.returncode == code and cause in " ".join((done.stdout + done.stderr).split()), done


def test_the_entry_point_of_an_image_runs_no_file(run, tmp_path):
    (tmp_path / "zookeeper-env.sh").write_text(f"A=1\nSERVER_JVMFLAGS=$(touch ran; echo {FLAG})\n")
    directories = [f"--{name}_dir={tmp_path}" for name in ("conf", "data", "data_log", "log")]
    done = run("start", "--servers=1", f"--client_port={harness.free_port()}", *directories)
    assert done.returncode == 2 and "zookeeper-env.sh line 2 is not a literal NAME=value" in done.stderr, done
    assert not (tmp_path / "ran").exists()


def test_the_plain_server_runs_no_file_and_refuses_to_drop_a_protection(run, tmp_path):
    (tmp_path / "java.env").write_text('touch ran\nadd "-Dzookeeper.sessionRequireClientSASLAuth=$ON"\n')
    done = run("server", "zoo.cfg")
    assert done.returncode == 2 and "java.env line 2 is not applied by `oxkeeper server`" in done.stderr, done
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("variable", ["JAVA_OPTS", "KAFKA_OPTS"])
def test_a_weakening_flag_of_another_script_is_left_out(run, tmp_path, variable):
    (tmp_path / "java.env").write_text(f'{variable}="-Dzookeeper.skipACL=yes {FLAG}"')
    done = run("control", "print-cmd")
    assert done.returncode == 0 and FLAG in done.stdout and "skipACL" not in done.stdout, done
    assert f"warning: not applied: {variable} sets -Dzookeeper.skipACL," in done.stderr, done


def test_a_weakening_flag_in_an_options_file_of_another_script_stops_the_start(run, tmp_path):
    (tmp_path / "options").write_text("-Dzookeeper.skipACL=yes\n")
    (tmp_path / "java.env").write_text(f"JAVA_OPTS=@{tmp_path}/options")
    assert run("control", "print-cmd").returncode == 2


@pytest.mark.parametrize("words", [["check-config"], ["check-config", "zoo.cfg"]])
def test_a_check_runs_the_files_unless_it_is_told_not_to(run, tmp_path, words):
    (tmp_path / "java.env").write_text('echo "$1" >>runs; JVMFLAGS=$(echo -Dzookeeper.forceSync=no)')
    assert "forceSync=no" not in run(*words, "--no-env-files").stdout
    assert "forceSync=no" in run(*words).stdout
    assert (tmp_path / "runs").read_text() == "print-cmd\n"


@pytest.fixture
def shared():
    """A directory of root that other users can enter."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        yield Path(name)


@needs_root
@pytest.mark.parametrize("owned", ["java.env", "."])
def test_root_inspects_the_files_of_another_user_as_that_user(run, tmp_path, shared, owned):
    (shared / "zoo.cfg").write_text((tmp_path / "zoo.cfg").read_text())
    runs = shared / "runs"
    runs.touch()
    runs.chmod(0o666)
    (shared / "java.env").write_text(f'echo "$(id -u):$(id -G):$UNWANTED" >>{runs}; JVMFLAGS=-Dzookeeper.forceSync=no')
    os.chown(shared / owned, 4711, 4712)
    done = run("check-config", shared / "zoo.cfg")
    assert set(runs.read_text().split()) == {"4711:4712:"} and "forceSync=no" in done.stdout, done
    runs.write_text("")
    run("control", "--config", shared, "status")
    assert set(runs.read_text().split()) == {"4711:4712:"}

    runs.write_text("")
    (shared / "zookeeper-env.sh").touch()
    os.chown(shared / "zookeeper-env.sh", 4713, 4713)
    done = run("check-config", shared / "zoo.cfg")
    assert done.returncode == 2 and "several users" in " ".join(done.stdout.split()) and not runs.read_text(), done


@needs_root
def test_root_does_not_follow_zoocfgdir_to_the_file_of_another_user(run, tmp_path, shared):
    (tmp_path / "zookeeper-env.sh").write_text(f"ZOOCFGDIR={shared}")
    (shared / "java.env").write_text("touch ran")
    os.chown(shared / "java.env", 4711, 4712)
    done = run("check-config", "zoo.cfg")
    assert done.returncode == 2 and "belongs to another user" in " ".join(done.stdout.split()), done
    assert not (tmp_path / "ran").exists()


@needs_root
@pytest.mark.parametrize(("mode", "warns"), [(0o755, True), (0o750, False)])
def test_a_client_warns_of_an_unreadable_file_but_not_of_a_closed_directory(shared, mode, warns):
    (shared / "conf").mkdir(mode)
    (shared / "conf/java.env").touch(0o600)
    # The other user may be unable to reach the program by its path.
    with harness.binary().open("rb") as program:
        done = subprocess.run(
            ["zkCli.sh", "-client-configuration", "/dev/null/none"],
            executable=f"/proc/self/fd/{program.fileno()}",
            pass_fds=[program.fileno()],
            user=4711,
            group=4711,
            extra_groups=[],
            env={"ZOOCFGDIR": str(shared / "conf")},
            check=False,
            capture_output=True,
            text=True,
            timeout=60,
        )
    assert "Error processing" in done.stderr and ("cannot be read" in done.stderr) == warns, done


@pytest.mark.parametrize("has_relative_data", [False, True])
def test_the_server_inherits_the_state_of_the_shell(run, tmp_path, has_relative_data):
    (tmp_path / "java.env").write_text(
        'echo "$1" >>runs; ZOOPIDFILE=$(pwd)/pid; export WANTED=1; unset UNWANTED; ulimit -n 777; umask 027\n'
        f"JVMFLAGS={FLAG}; mkdir -p elsewhere data; cd elsewhere"
    )
    if has_relative_data:
        with (tmp_path / "zoo.cfg").open("a") as config:
            config.write("dataLogDir=./data\n")
    done = run("control", "start")
    (pid_file,) = tmp_path.rglob("*pid")
    process = Path("/proc", pid_file.read_text())
    try:
        assert done.returncode == 0 and pid_file.name == "pid", done
        variables = (process / "environ").read_text().split("\0")
        assert "WANTED=1" in variables and "UNWANTED=1" not in variables
        assert FLAG in (process / "cmdline").read_text()
        assert re.search(r"open files +777 +777", (process / "limits").read_text())
        assert (tmp_path / "pid").stat().st_mode & 0o777 == 0o640
        assert (process / "cwd").samefile(tmp_path if has_relative_data else tmp_path / "elsewhere")
        assert "STOPPED" in run("control", "stop").stdout
        assert (tmp_path / "runs").read_text() == "start\nstop\n"
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(process.name), signal.SIGKILL)


@pytest.mark.parametrize(
    "text",
    ["JVMFLAGS=-Xmx1g {}", 'JVMFLAGS="{} -Dlog=${{a.b}}"', 'set -x\nJVMFLAGS="{}"', 'JVMFLAGS="{}"; echo $JVMFLAGS'],
)
def test_a_command_that_only_inspects_prints_no_password(run, tmp_path, text):
    (tmp_path / "java.env").write_text(text.format("-Dzookeeper.ssl.keyStore.password=hush"))
    for words in ["check-config"], ["control", "status"]:
        done = run(*words)
        assert done.stdout + done.stderr and "hush" not in done.stdout + done.stderr, done
