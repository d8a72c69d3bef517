"""A doubt about a column stops only a query that depends on it, and the error begins with it."""

import pytest

from ottla import tables

pytestmark = [pytest.mark.extended, pytest.mark.integration]


def topic_of(topics, *texts):
    return topics.new([{"x": each, "n": 1} for each in texts])


@pytest.mark.parametrize("typed", [False, True])
def test_postcodes_with_letters_among_numeric_ones_sort_as_text(topics, typed):
    topic = topic_of(topics, "80331", "SW1A 1AA", "10115", "20095")

    found = topics.sql(f"select x from {topic} order by x", typed=typed)["x"].to_pylist()

    assert found == ["10115", "20095", "80331", "SW1A 1AA"]


@pytest.mark.parametrize("texts", [("1000", "2000", "unknown"), ("950", "1000", "A1")])
def test_other_text_among_numbers_stops_max_and_the_first_remedy_keeps_it(topics, texts):
    with pytest.raises(tables.TableError, match=r'is not a number; specify types=\{"x": "text"\}'):
        topics.sql(f"select max(x) from {topic_of(topics, *texts)}")


def test_count_does_not_depend_on_the_first_column(topics):
    topic = topic_of(topics, "1.200", "950")

    assert (
        topics.sql(f"select count(*) as c from {topic} where n = 1", typed=True)["c"][0].as_py()
        == 2
    )
    with pytest.raises(tables.TableError, match="may separate thousands"):
        topics.sql(f"from {topic}", typed=True)


@pytest.mark.parametrize("texts", [("19,90", "5,00"), ("1000", "2000", "A1")])
def test_error_of_a_sum_begins_with_its_cause(topics, texts):
    with pytest.raises(
        tables.TableError, match=r"^column x is text, because '(19,90|A1)'"
    ) as error:
        topics.sql(f"select sum(x) from {topic_of(topics, *texts)}")

    assert "Candidate" not in str(error.value)


def test_numbers_that_may_be_versions_are_grouped_but_not_sorted_or_converted(topics):
    topic = topic_of(topics, "3.9", "3.10", "3.13")

    assert len(topics.sql(f"select x, count(*) from {topic} group by x")) == 3
    for query in ("select max(x) from {}", "from {} where x >= '3.9'"):
        with pytest.raises(tables.TableError, match=r"'3\.10' .* may be a version"):
            topics.sql(query.format(topic))
    with pytest.raises(tables.TableError, match="may be a version"):
        topics.read(topic, typed=True)
