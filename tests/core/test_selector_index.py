"""Which selectors a pod looks at: many labels, or many selectors that cannot mean it, cost it nothing."""

from __future__ import annotations

import pytest

from ovnloom.core.selectors.selector_index import ANY, EVERYWHERE, SelectorIndex, port_label

MANY = {f"key{n}": "value" for n in range(2000)}


class Counted(dict[str, str]):
    """Labels that count how often somebody reads them."""

    reads = 0

    def get(self, key: str, default: str | None = None) -> str | None:  # type: ignore[override]
        self.reads += 1
        return super().get(key, default)

    def items(self):  # type: ignore[no-untyped-def]
        self.reads += len(self)
        return super().items()


@pytest.fixture
def index() -> SelectorIndex[str]:
    made: SelectorIndex[str] = SelectorIndex()
    made.add("own", [("shop", ANY)])
    made.add("web", [("shop", "app=web"), ("shop", "app=front")])
    made.add("team", [("team=red", "app=web")])
    made.add("http", [(EVERYWHERE, port_label(("http", "TCP")))])
    return made


def test_who_may_be_meant(index: SelectorIndex[str]) -> None:
    assert set(index.of("shop", {}, {"app": "web"}, [])) == {"own", "web"}
    assert set(index.of("other", {"team": "red"}, {"app": "web"}, [port_label(("http", "TCP"))])) == {"team", "http"}
    assert set(index.of("shop", {**MANY, "team": "red"}, {**MANY, "app": "web"}, [])) == {"own", "web", "team"}
    assert not set(index.of("other", MANY, MANY, [port_label(("http", "UDP"))]))


def test_what_is_discarded_is_found_no_more(index: SelectorIndex[str]) -> None:
    for one, places in (
        ("own", [("shop", ANY)]),
        ("web", [("shop", "app=web"), ("shop", "app=front")]),
        ("team", [("team=red", "app=web")]),
        ("http", [(EVERYWHERE, "http/TCP:")]),
    ):
        assert index
        index.discard(one, places)
    assert not index


def test_thousands_of_labels_cost_as_much_as_there_are_selectors(index: SelectorIndex[str]) -> None:
    namespace, pod = Counted(MANY), Counted(MANY)
    assert list(index.of("shop", namespace, pod, [])) == ["own"]
    assert namespace.reads + pod.reads < 10
