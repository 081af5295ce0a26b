"""`zkServer.sh` runs the environment files in Bash, and commands that only inspect do not."""

import contextlib
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from compat.support import harness

FLAG = "-Djute.maxbuffer=9999"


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
        # Only the built-in reader gets a flag from these.
        f"\ufeffJVMFLAGS={FLAG}\r\n",
        f"JVMFLAGS={FLAG}; exit 0",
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


def test_a_syntax_error_does_not_drop_a_flag(run, tmp_path):
    (tmp_path / "java.env").write_text('A="\nJVMFLAGS=-Dzookeeper.sessionRequireClientSASLAuth=true\n')
    assert run("control", "print-cmd").returncode == 2


@pytest.mark.parametrize(
    ("name", "starts"),
    [
        ("zookeeper.snapCount", True),
        ("zookeeper.nio.numWorkerThreads", True),
        ("jute.maxbuffer", False),
        ("zookeeper.admin.serverAddress", False),
        ("zookeeper.ssl.keyStore.password", False),
    ],
)
def test_without_a_shell_only_a_computed_tuning_flag_is_left_out(run, tmp_path, name, starts):
    # A file with Windows line endings is read without a shell, as in the images.
    (tmp_path / "java.env").write_text(f'JVMFLAGS="-D{name}=$(nproc) -Dzookeeper.preAllocSize=8"\r\n')
    done = run("control", "print-cmd")
    assert done.returncode == (0 if starts else 2) and f"only a shell can compute -D{name} " in done.stderr, done
    assert ("preAllocSize=8" in done.stdout) == starts and name not in done.stdout, done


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


def test_inspection_runs_no_file_and_predicts_no_refusal(run, tmp_path):
    (tmp_path / "java.env").write_text(f"touch ran; JVMFLAGS=$(echo {FLAG})")
    done = run("check", "--config-only", tmp_path / "zoo.cfg")
    assert done.returncode < 2 and "Bash" in done.stdout, done
    run("control", "status")
    assert not (tmp_path / "ran").exists()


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
