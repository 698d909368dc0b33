"""Runs libFuzzer on each target in Targets/.

Corpus/TARGET holds the seeds and the regression inputs, which `swift test` replays. The inputs that libFuzzer
discovers accumulate in .build-cache/fuzz/TARGET, so each run continues from the previous one.

Environment variables:
    WARBLER_FUZZ_SECONDS  The duration of each target's run (default: 60).
"""

import os
import re
import subprocess
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PROGRAM = ROOT / ".build-fuzz/warbler-fuzz"
SECONDS = int(os.environ.get("WARBLER_FUZZ_SECONDS", "60"))


@pytest.mark.long
@pytest.mark.long_timeout(SECONDS + 300)
@pytest.mark.parametrize("target", sorted(path.name for path in (HERE / "Corpus").iterdir() if path.is_dir()))
def test_fuzzing_finds_no_failure(target, record_property):
    if not PROGRAM.exists():
        pytest.skip("warbler-fuzz is not built. Run `Deploy/build fuzz`.")
    seeds, corpus = HERE / "Corpus" / target, ROOT / ".build-cache/fuzz" / target
    corpus.mkdir(parents=True, exist_ok=True)
    dictionaries = [f"-dict={path}" for path in HERE.glob(f"{target}.dict")]
    result = subprocess.run(
        [
            PROGRAM, f"--target={target}", f"-max_total_time={SECONDS}", "-max_len=2048", "-timeout=10",
            f"-artifact_prefix={corpus}-", *dictionaries, corpus, seeds,
        ],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
    )  # fmt: skip

    if result.returncode != 0:
        report = [line for line in result.stdout.splitlines() if not re.match(r"#\d+\t", line)]
        if saved := re.search(r"Test unit written to (.+)", result.stdout):
            report += [
                f"To reproduce: {PROGRAM} --target={target} {saved[1]}",
                f"To keep the input as a regression test: cp {saved[1]} {seeds}/regression-NAME",
            ]
        pytest.fail("\n".join(report), pytrace=False)
    executions, edges = re.search(r"#(\d+)\tDONE +cov: (\d+)", result.stdout).groups()
    record_property("note", f"{int(executions):,} executions in {SECONDS} s, {int(edges):,} edges covered")
