"""Running, replacing and counting calls, and how errors reach the test."""

import asyncio
import dataclasses
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import coflux
import pytest
from coflux import Prompt, task, workflow
from coflux.pytest_plugin import StuckError

approve = Prompt("Refund {amount}?", bool)


def download(number):
    raise AssertionError("the test did not patch it")


@task(retries=coflux.Retries(2, backoff=(60, 600)))
def fetch(number):
    return download(number)


@task
def double(number):
    return 2 * number


@workflow
def total(numbers):
    return sum(fetch.map(numbers))


@dataclasses.dataclass
class Order:
    number: int


def test_patched_function_is_retried(coflux_mesh):
    with mock.patch(f"{__name__}.download", side_effect=[ConnectionError, ConnectionError, 3]):
        assert coflux_mesh.run(total, [1]) == 3
    assert coflux_mesh.calls(fetch) == 3


def test_error_has_its_type_and_original_frames(coflux_mesh, monkeypatch):
    monkeypatch.setitem(globals(), "download", lambda number: {}[number])
    with pytest.raises(KeyError) as raised:
        coflux_mesh.run(total, [1])
    assert raised.value.__cause__.__traceback__.tb_next is not None
    assert coflux_mesh.calls(fetch) == 3


def test_task_runs_without_a_workflow(coflux_mesh):
    coflux_mesh.replace(fetch, side_effect=[ConnectionError, Order(3)])
    assert coflux_mesh.run(fetch, 1) == Order(3)
    with pytest.raises(TypeError, match="number"):
        coflux_mesh.run(fetch)


@pytest.mark.parametrize("count", [3, 500])
def test_replacement_applies_to_map_and_batches(coflux_mesh, count):
    replacement = coflux_mesh.replace(fetch, lambda number: number + 1)
    assert coflux_mesh.run(total, list(range(count))) == sum(range(count + 1))
    assert coflux_mesh.calls(fetch) == len(replacement.call_args_list) == count
    replacement.assert_any_call(2)


def test_replacement_applies_to_submit_and_stubs(coflux_mesh):
    @coflux.stub("other.team")
    def price(item): ...

    @workflow
    def quote():
        return double.submit(1).result() + price("sofa")

    coflux_mesh.replace(double, return_value=5)
    with pytest.raises(LookupError, match="no code for the stub other.team/price"):
        coflux_mesh.run(quote)
    coflux_mesh.replace(price, return_value=10)
    assert coflux_mesh.run(quote) == 15


def test_patched_task_has_map(coflux_mesh):
    with mock.patch(f"{__name__}.fetch", return_value=3):
        assert coflux_mesh.run(total, [1, 2]) == 6


@pytest.mark.parametrize("method", ["run", "check_replay"])
def test_replays_do_not_call_a_patched_task_again(coflux_mesh, method):
    @workflow(durable=True)
    def remind():
        fetch(1).close()
        coflux.sleep("1d")
        return double(number=2)

    with mock.patch(f"{__name__}.fetch") as default_mock:
        with mock.patch(f"{__name__}.double", side_effect=["ok"]) as side_effect_mock:
            assert getattr(coflux_mesh, method)(remind) == "ok"
    default_mock.assert_called_once_with(1)
    side_effect_mock.assert_called_once_with(number=2)


def test_replays_do_not_await_a_patched_task_again(coflux_mesh):
    @workflow(durable=True)
    async def remind():
        return await fetch(1)

    with mock.patch(f"{__name__}.fetch", mock.AsyncMock(return_value=3)) as patched:
        assert coflux_mesh.check_replay(remind) == 3
    patched.assert_awaited_once_with(1)


def test_patched_task_function(coflux_mesh):
    with mock.patch.object(fetch, "fn", return_value=3):
        assert coflux_mesh.run(total, [1, 2]) == 6


def test_exhausted_side_effect_fails_the_test(coflux_mesh):
    coflux_mesh.replace(fetch, side_effect=[ConnectionError])
    with pytest.raises(AssertionError, match="side_effect of fetch has no item for call number 2"):
        coflux_mesh.run(total, [1])


def fail_by_assertion(number):
    assert number == 2


async def fail_in_coroutine(number):
    assert number == 2


@pytest.mark.parametrize(
    "failure, kind",
    [
        (fail_by_assertion, AssertionError),
        (fail_in_coroutine, AssertionError),
        (lambda number: mock.Mock().assert_called(), AssertionError),
        (lambda number: pytest.fail("unexpected"), pytest.fail.Exception),
        (lambda number: pytest.skip("no database"), pytest.skip.Exception),
    ],
)
def test_failure_in_task_is_neither_retried_nor_handled(coflux_mesh, failure, kind):
    @workflow
    def catch_all():
        try:
            return fetch(1)
        except BaseException:
            return double(1)

    coflux_mesh.replace(fetch, failure)
    with pytest.raises(kind):
        coflux_mesh.run(catch_all)
    assert coflux_mesh.run(double, 4) == 8
    assert (coflux_mesh.calls(fetch), coflux_mesh.calls(double)) == (1, 1)


def test_run_fails_the_test_only_once(coflux_mesh):
    started, raised, threads = threading.Event(), threading.Event(), []

    @workflow
    def both():
        return [call.result() for call in (fetch.submit(1), double.submit(1))]

    def fail_first(number):
        started.wait()
        pytest.fail("first")

    def fail_late(number):
        threads.append(threading.current_thread())
        started.set()
        raised.wait()
        pytest.fail("second")

    coflux_mesh.replace(fetch, fail_first)
    coflux_mesh.replace(double, fail_late)
    run = coflux_mesh.submit(both)
    late_cancellation = mock.patch.object(run, "cancel")
    with late_cancellation, pytest.raises(pytest.fail.Exception, match="first"):
        run.result()
    raised.set()
    threads[0].join()
    run.cancel()
    coflux_mesh.wait_until_idle()


@pytest.mark.parametrize("decorator", [task, workflow])
def test_relative_file_is_in_the_directory_of_the_test(
    coflux_mesh, tmp_path, monkeypatch, decorator
):
    @decorator
    def read(files):
        return [file.read_text() for file in files]

    (tmp_path / "a.txt").write_text("text")
    monkeypatch.chdir(tmp_path)
    assert coflux_mesh.run(read, [coflux.File("a.txt")]) == ["text"]
    assert os.listdir() == ["a.txt"]


def test_failed_run_does_not_wait_for_its_cleanup(coflux_mesh):
    @workflow(durable=True, cleanup=60)
    def fails():
        pytest.fail("unexpected")

    with pytest.raises(pytest.fail.Exception):
        coflux_mesh.run(fails)
    coflux_mesh.wait_until_idle()


def test_task_defined_in_a_run_is_refused_as_on_a_node(coflux_mesh):
    @workflow
    def outer():
        @task
        def inner():
            pass

        inner()

    with pytest.raises(TypeError, match="Define it at the top level"):
        coflux_mesh.run(outer)


def test_invalid_definition_is_refused(coflux_mesh):
    @workflow(schedule="0 2 31 2 *")
    def invalid_schedule():
        pass

    with pytest.raises(ValueError, match="a node would refuse"):
        coflux_mesh.run(invalid_schedule)


def test_placement_options_are_ignored(coflux_mesh):
    @task(requires={"gpu": "a100"}, needs={"gpu": 8, "memory": "900G"})
    def train():
        return "trained"

    @workflow(requires={"zone": "eu"})
    def pipeline():
        return train()

    assert coflux_mesh.run(pipeline) == "trained"


def test_threads_and_coroutines_make_calls(coflux_mesh):
    shared_pool = ThreadPoolExecutor(2)

    @workflow
    async def concurrent():
        results = list(shared_pool.map(fetch, range(4)))
        thread = threading.Thread(target=lambda: results.append(fetch(4)))
        thread.start()
        thread.join()
        return [*results, await asyncio.to_thread(fetch, 5), await fetch.submit(6)]

    failed = set()

    def fail_once(number):
        if number not in failed:
            failed.add(number)
            raise ConnectionError
        return number

    coflux_mesh.replace(fetch, fail_once)
    with shared_pool:
        for _ in range(2):
            failed.clear()
            assert coflux_mesh.run(concurrent) == list(range(7))
    assert coflux_mesh.calls(fetch) == 28


def test_streams(coflux_mesh):
    @task
    def readings():
        for number in range(5):
            coflux.sleep("1h")
            yield number

    @workflow
    def consume():
        return list(double.imap(readings()))

    assert coflux_mesh.run(consume) == [0, 2, 4, 6, 8]


@pytest.mark.parametrize("can_unshare", [True, False])
def test_files_and_large_values(coflux_mesh, tmp_path, monkeypatch, can_unshare):
    monkeypatch.chdir(tmp_path)
    if not can_unshare:
        monkeypatch.setattr("coflux._testing._process_state.enter_directory", lambda path: False)

    @task
    def write(text):
        file = coflux.File("out.txt")
        file.write_text(text)
        return file

    @workflow
    def copy(text):
        return write.map(["", text], chunksize=2)[1].read_text()

    text = "x" * 3_000_000
    assert coflux_mesh.run(copy, text) == text
    assert os.getcwd() == str(tmp_path)


def test_batched_calls_return_their_own_files(coflux_mesh, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # in case executions cannot have their own directories

    @task
    def write(text, nested):
        file = coflux.File("out.txt")
        file.unlink(missing_ok=True)
        if text != "missing":
            file.write_text(text)
        return {"file": file} if nested else file

    @workflow
    def read_all():
        texts, nested = ["a", "b", "c", "missing"], [False, False, True, False]
        a, b, c, missing = write.map(texts, nested, chunksize=4, return_exceptions=True)
        return a.read_text(), b.read_text(), c["file"].read_text(), b.name, type(missing).__name__

    assert coflux_mesh.run(read_all) == ("a", "b", "c", "out.txt", "FileNotFoundError")


def test_batch_does_not_download_the_files_that_it_returns(coflux_mesh, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # in case executions cannot have their own directories

    @task
    def write(text):
        file = coflux.File("out.txt")
        file.write_text(text)
        return {"file": file}

    @workflow
    def read_all():
        return [result["file"].read_text() for result in write.map("abc", chunksize=3)]

    restore = coflux.AssetEntry.restore
    with mock.patch.object(coflux.AssetEntry, "restore", autospec=True, side_effect=restore) as spy:
        assert coflux_mesh.run(read_all) == ["a", "b", "c"]
    assert spy.call_count == 3  # by the workflow


def test_output_and_logs_are_captured(coflux_mesh, capsys, caplog):
    @workflow
    def noisy():
        print("out")
        print("err", file=sys.stderr)
        coflux.log_info("sent {count} orders", count=7, to="eu")

    coflux_mesh.run(noisy)
    assert capsys.readouterr() == ("out\n", "err\n")
    assert caplog.messages == ["sent 7 orders to=eu"]


def test_secrets(coflux_mesh, monkeypatch):
    @task(secrets=("SHOP_KEY", "SHOP_USER"))
    def login():
        return len(os.environ["SHOP_KEY"]), len(os.environ["SHOP_USER"])

    monkeypatch.setenv("SHOP_USER", "test-user")
    with pytest.raises(Exception, match="SHOP_KEY"):
        coflux_mesh.run(login)
    coflux_mesh.set_secret("SHOP_KEY", "0123456789")
    assert coflux_mesh.run(login) == (10, 9)
    assert "SHOP_KEY" not in os.environ


def test_secret_from_the_environment_may_be_short_and_change(coflux_mesh, monkeypatch):
    @task(secrets=["SHOP_KEY"])
    def login():
        return os.environ["SHOP_KEY"]

    for value in ("test", "other"):
        monkeypatch.setenv("SHOP_KEY", value)
        assert coflux_mesh.run(login) == value
    monkeypatch.delenv("SHOP_KEY")
    with pytest.raises(Exception, match="secret.*SHOP_KEY"):
        coflux_mesh.run(login)


@workflow
def refund(amounts):
    return [approve(amount=amount) for amount in amounts]


def test_answers(coflux_mesh):
    coflux_mesh.answer(approve, True)
    assert coflux_mesh.run(refund, [1, 2]) == [True, True]
    coflux_mesh.answer(approve, side_effect=[False, True])
    assert coflux_mesh.run(refund, [1, 2]) == [False, True]
    coflux_mesh.answer("Refund {amount}?", side_effect=lambda amount: amount < 2)
    assert coflux_mesh.run(refund, [1, 2]) == [True, False]
    coflux_mesh.answer(approve, coflux.InputDismissed)
    with pytest.raises(coflux.InputDismissed):
        coflux_mesh.run(refund, [1])
    coflux_mesh.answer(approve, "yes")
    with pytest.raises(ValueError, match="'yes' is not a valid answer"):
        coflux_mesh.run(refund, [1])


def test_unanswered_question_fails_and_can_still_be_answered(coflux_mesh):
    run = coflux_mesh.submit(refund, [1])
    with pytest.raises(StuckError, match=r"answer to 'Refund 1\?'.*test_calls.py:\d+"):
        run.result()
    assert not run.done()
    coflux_mesh.answer(approve, True)
    assert run.result() == [True]


def test_deadlock_fails(coflux_mesh):
    @task(concurrency={"database": 1})
    def inner():
        pass

    @workflow(concurrency={"database": 1})
    def outer():
        inner()

    # The fixture usually notices it before the leader does.
    with pytest.raises((StuckError, coflux.ExecutionError), match="limit 'database'"):
        coflux_mesh.run(outer)


@pytest.mark.parametrize(
    "keep, results", [(True, ["paid", "refused"]), (False, ["paid", "paid"])], ids=str
)
def test_keep_limits(coflux_mesh, keep, results):
    payments = []

    @task
    def balance():
        return 100 - sum(payments)

    @task
    def pay():
        payments.append(100)

    @workflow(durable=True, concurrency={"account": 1}, keep_limits=keep)
    def withdraw():
        if balance() < 100:
            return "refused"
        coflux.sleep("1h")
        pay()
        return "paid"

    runs = [coflux_mesh.submit(withdraw) for _ in results]
    assert [run.result() for run in runs] == results


@pytest.mark.parametrize("repetition", range(3))
def test_tests_are_isolated(coflux_mesh, repetition):
    @task(cache=True, rate={"api": "1/d"})
    def cached():
        return repetition

    @workflow(concurrency={"lock": 1})
    def holds_lock():
        approve(amount=cached() + cached())

    started = coflux_mesh.now()
    assert not coflux_mesh.submit(holds_lock).done()
    assert coflux_mesh.calls(cached) == 1
    assert abs(started - coflux.now()).days == 0
    coflux_mesh.advance("400d")


@workflow
def run_command():
    from coflux._execution import _background

    return _background.run(["sh", "-c", "echo failed >&2; exit 3"], stderr=subprocess.DEVNULL)


def test_command_without_a_mark_of_a_node(coflux_mesh):
    """The value for an unlimited resource differs between versions of Python."""
    assert coflux_mesh.run(run_command) == (3, "")
