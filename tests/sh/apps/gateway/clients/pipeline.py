"""pipeline.py FILE JOB: run a job of examples/pull-requests, as GitHub or GitLab would.

The environment has the repository's settings, and NUMBER and BRANCH of the request."""

import os
import re
import subprocess
import sys
import tempfile

import yaml

given = os.environ
base = {name: given[name] for name in given if not name.startswith(("PAGEFS_", "PG"))}


def github(workflow, job):
    def filled(variables):
        def value(match):
            names = {"github.event.number": "NUMBER", "github.head_ref": "BRANCH"}
            return given[names.get(match[1]) or re.sub(r"^(vars|secrets)\.", "", match[1])]

        return {name: re.sub(r"\$\{\{ (.*?) \}\}", value, text) for name, text in variables.items()}

    with tempfile.NamedTemporaryFile("r") as exported, tempfile.TemporaryDirectory() as temp:
        env = base | filled(workflow["env"]) | {"GITHUB_ENV": exported.name}
        env |= {"RUNNER_TEMP": temp, "GITHUB_STEP_SUMMARY": f"{temp}/summary"}
        for step in workflow["jobs"][job]["steps"]:
            if "run" in step:
                assert "${{" not in step["run"], "an expression would become a part of the script"
                step_env = env | filled(step.get("env", {}))
                subprocess.run(["sh", "-ec", step["run"]], env=step_env, check=True)
                env |= dict(line.split("=", 1) for line in exported.read().splitlines())


def gitlab(jobs, name):
    job = jobs.get(jobs[name].get("extends"), {}) | jobs[name]
    env = base | {f"PAGEFS_{n}": given[f"PAGEFS_{n}"] for n in ("URL", "TOKEN", "CA", "TARBALL")}
    env["CI_MERGE_REQUEST_IID"] = given["NUMBER"]
    env["CI_MERGE_REQUEST_SOURCE_BRANCH_NAME"] = given["BRANCH"]
    script = "\n".join(job["before_script"] + job["script"])
    subprocess.run(["sh", "-ec", script], env=env, check=True)


with open(sys.argv[1], encoding="utf-8") as file:
    content = yaml.safe_load(file)
(github if "jobs" in content else gitlab)(content, sys.argv[2])
