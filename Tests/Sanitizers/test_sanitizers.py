"""Repeats end-to-end tests with the programs of `Deploy/build thread` and `Deploy/build address`."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]

pytestmark = [pytest.mark.long, pytest.mark.long_timeout(900)]

#: This build is too slow for a cluster with the default number of partitions on a small machine.
THREAD_TESTS = [
    "Backups/test_backup_rotation.py::test_thief_can_neither_read_nor_forge_later_backups",
    "Cluster/test_cluster.py::test_leader_kills_lose_no_acknowledged_message",
    "Cluster/test_snapshot_installation.py::test_new_node_catches_up_from_raft_snapshots",
    "Integrations/test_webhooks.py::test_message_from_slack_sdk_is_readable_and_reaches_an_outgoing_webhook",
    "Media/test_media.py::test_uploaded_file_is_replicated_and_survives_the_loss_of_any_node",
    "Messaging/test_presence.py::test_presence_reaches_room_members_on_every_node_and_expires_with_a_dead_node",
    "Messaging/test_pushing.py::test_delayed_push_omits_erased_content",
    "Monitoring/test_jobs.py::test_every_job_runs_and_exports_its_last_success",
    "Node/test_reload.py::test_sighup_loads_a_valid_certificate_and_keeps_open_connections",
    "Search/test_search_index.py::test_index_is_rebuilt_after_its_directory_is_deleted",
    "Security/test_key_rotation.py::test_data_keys_rotate_under_load_and_across_kills",
]

#: Together, these tests run code in every module of Sources/CLibraries, and about three quarters of its lines.
ADDRESS_TESTS = [
    "Accounts/test_account_story.py::test_invited_user_enrols_totp_and_a_passkey_and_recovers_from_a_lost_phone",
    "Accounts/test_ldap.py::test_ldap_login_accepts_only_the_directory_password",
    "Accounts/test_providers.py::test_oidc_login_logout_and_provider_outage_work_with_lemonldap",
    "Clients/test_encrypting_clients.py::test_nio_devices_verify_by_emoji_and_exchange_encrypted_relations",
    "Cluster/test_snapshot_installation.py::test_new_node_catches_up_from_raft_snapshots",
    "Integrations/test_appservice_delivery.py::test_service_receives_only_its_namespaces_even_after_an_outage",
    "Integrations/test_webhooks.py::test_message_from_slack_sdk_is_readable_and_reaches_an_outgoing_webhook",
    "Media/test_url_previews.py::test_legacy_encodings_and_international_urls_work",
    "Media/test_url_previews.py::test_preview_has_text_and_an_image_and_never_follows_a_redirect_to_loopback",
    "Search/test_search.py::test_the_search_rate_limit_and_languages_follow_the_configuration",
    "Search/test_search_index.py::test_corrupt_index_file_loses_no_hit_and_is_replaced",
    "Security/test_key_rotation.py::test_data_keys_rotate_under_load_and_across_kills",
    "Storage/test_accept_loss.py::test_bit_flip_loses_only_the_corrupt_entries_and_none_once_repaired",
    "Upgrades/test_release_fixtures.py::test_saved_release_is_readable",
]


def _file_name(test):
    return Path(test).stem


def _run(variant, test, reports):
    """Runs a test with its normal workload. Fails unless the test passes and no process writes a report."""
    programs = ROOT / f".build-{variant}"
    if not (programs / "warblerd").exists():
        pytest.skip(f"warblerd is not built with this sanitizer. Run `Deploy/build {variant}`.")
    # Tests kill their nodes, so the exit status of a node would not reveal a report.
    options = f"log_path={reports}/report"
    # After a timeout, `context` kills this process and its nodes. `subprocess.run` would orphan the nodes.
    process = subprocess.Popen(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", ROOT / "Tests/EndToEnd" / test],
        env={
            **os.environ, "WARBLER_BIN": str(programs), "ASAN_OPTIONS": options,
            "TSAN_OPTIONS": f"{options} atexit_sleep_ms=0",
            "LSAN_OPTIONS": f"suppressions='{HERE}/leak-suppressions.txt' print_suppressions=0",
        },
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
    )  # fmt: skip
    output, _ = process.communicate()
    found = "".join(path.read_text(errors="replace") for path in reports.iterdir())
    if found or process.returncode != 0:
        pytest.fail(found.lstrip("=\n") + output, pytrace=False)
    for line in output.splitlines():
        if line.startswith("SKIPPED"):
            pytest.skip(line)


@pytest.mark.parametrize("test", THREAD_TESTS, ids=_file_name)
def test_thread_sanitizer_reports_nothing(test, context):
    _run("thread", test, context.scratch)


@pytest.mark.parametrize("test", ADDRESS_TESTS, ids=_file_name)
def test_address_sanitizer_reports_nothing(test, context):
    _run("address", test, context.scratch)
