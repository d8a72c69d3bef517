"""A test of an application, with the fixture that 0.3.0 added."""


def test_failing_job_becomes_a_dead_letter(ottla_queue):
    def work(number: str):
        assert number != "2"

    ottla_queue.send("1", "2")

    assert [(letter.value, letter.attempts) for letter in ottla_queue.run(work)] == [(b"2", 3)]
