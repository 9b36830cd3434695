"""Test the core of the view service."""

from hypothesis import given
from hypothesis import strategies as st

from common.protocol import View
from lab1_pbservice.viewservice.core import DEAD_TICKS, ViewService


def service_in(*pings: tuple[str, int]) -> ViewService:
    """Return a service that has received these Pings."""
    service = ViewService()
    for me, viewnum in pings:
        service.ping(me, viewnum)
    return service


def tick(service: ViewService, ticks: int, *alive: tuple[str, int]) -> None:
    """Let this many ticks pass. Before each tick, the servers in `alive` send a Ping."""
    for _ in range(ticks):
        for me, viewnum in alive:
            service.ping(me, viewnum)
        service.tick()


PAIR = (("a", 0), ("a", 1), ("b", 0), ("a", 2), ("b", 2))
"""After these Pings, a is primary and b is backup in view 2, and both have the data."""


def test_before_the_first_ping_there_is_no_primary() -> None:
    assert ViewService().view == View(0, "", "")


def test_the_first_server_is_primary_and_the_second_backup_once_view_1_is_acknowledged() -> None:
    assert service_in(("a", 0)).view == View(1, "a", "")
    assert service_in(("a", 0), ("b", 0)).view == View(1, "a", "")
    assert service_in(("a", 0), ("b", 0), ("a", 1)).view == View(2, "a", "b")


def test_a_silent_server_is_dead_after_five_intervals_and_not_before() -> None:
    service = service_in(*PAIR)
    tick(service, DEAD_TICKS - 1, ("b", 2))
    assert service.view == View(2, "a", "b")
    tick(service, 1, ("b", 2))
    assert service.view == View(3, "b", "")


def test_promotion_and_recruiting_are_one_step() -> None:
    service = service_in(*PAIR, ("c", 0))
    tick(service, DEAD_TICKS, ("b", 2), ("c", 2))
    assert service.view == View(3, "b", "c")


def test_a_restarted_primary_becomes_backup_in_the_same_step() -> None:
    assert service_in(*PAIR, ("a", 0)).view == View(3, "b", "a")


def test_a_restarted_backup_is_announced_under_a_new_number() -> None:
    assert service_in(*PAIR, ("b", 0)).view == View(3, "a", "b")


def test_the_server_that_has_waited_longest_becomes_backup() -> None:
    service = service_in(*PAIR, ("d", 0), ("c", 0))
    tick(service, DEAD_TICKS, ("a", 2), ("c", 2), ("d", 2))
    assert service.view == View(3, "a", "d")


def test_a_backup_without_the_data_does_not_become_primary() -> None:
    service = service_in(*PAIR[:-1])
    tick(service, 2 * DEAD_TICKS, ("b", 1))
    assert service.view == View(2, "a", "b")
    service.ping("b", 2)
    assert service.view == View(3, "b", "")


def test_if_primary_and_backup_are_silent_the_service_waits_for_one_of_them() -> None:
    service = service_in(*PAIR, ("c", 0))
    tick(service, 3 * DEAD_TICKS, ("c", 2))
    assert service.view == View(2, "a", "b")
    service.ping("b", 2)
    assert service.view == View(3, "b", "c")


def test_a_new_view_tells_a_restarted_lone_primary_that_its_data_is_lost() -> None:
    service = service_in(("a", 0), ("a", 1), ("a", 0))
    assert service.view == View(2, "a", "")
    for viewnum in (0, 1, 2):
        service.ping("a", viewnum)
        service.ping("b", 0)
    tick(service, 3 * DEAD_TICKS, ("b", 2))
    assert service.view.primary == "a", "a server without the data must never become primary"


def test_the_first_ping_can_arrive_twice() -> None:
    assert service_in(("a", 0), ("a", 0), ("a", 1), ("b", 0)).view == View(2, "a", "b")
    assert service_in(("a", 0), ("a", 1), ("b", 0), ("b", 0), ("a", 2), ("b", 2)).view == View(2, "a", "b")


def test_a_service_that_was_paused_declares_no_server_dead() -> None:
    """The service measures time in its own ticks, and while it was paused there were no ticks."""
    service = service_in(*PAIR)
    tick(service, DEAD_TICKS - 1)
    tick(service, 3, ("a", 2), ("b", 2))
    assert service.view == View(2, "a", "b")


events = st.lists(
    st.tuples(st.sampled_from(["a", "b", "c", "tick", "many ticks"]), st.sampled_from(["new", "current", "old"])),
    max_size=80,
)


@given(events)
def test_the_rules_for_views_hold_after_any_events(life: list[tuple[str, str]]) -> None:
    """View numbers have no gaps. Only an acknowledged view changes, and one of its members becomes the next primary."""
    service = ViewService()
    acknowledged = True
    for who, what in life:
        before = service.view
        if "tick" in who:
            for _ in range(1 if who == "tick" else DEAD_TICKS):
                service.tick()
        else:
            viewnum = {"new": 0, "current": before.viewnum, "old": max(0, before.viewnum - 1)}[what]
            service.ping(who, viewnum)
            acknowledged |= who == before.primary and viewnum == before.viewnum
        after = service.view
        if after != before:
            assert acknowledged, f"{after} followed {before}, which was never acknowledged"
            assert after.viewnum - before.viewnum in range(1, 2 if who != "many ticks" else 3)
            assert before.viewnum == 0 or after.primary in (before.primary, before.backup)
            assert after.primary != after.backup
            acknowledged = False


def test_the_restart_of_a_backup_is_announced_once_when_a_silent_primary_returns() -> None:
    service = service_in(*PAIR)
    tick(service, DEAD_TICKS, ("b", 1))
    service.ping("b", 0)
    assert service.ping("b", 1) == View(2, "a", "b")
    assert service.ping("a", 2) == View(3, "a", "b")
    assert service.ping("a", 3) == View(3, "a", "b")
