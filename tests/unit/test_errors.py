"""The last line says each thing once, and knows what it has said without searching its text."""

from backends.model.errors import WorkflowFailed, join_errors


def test_an_error_remembers_the_errors_of_which_it_was_made():
    cause, other = WorkflowFailed("bravo was lost"), WorkflowFailed("db was restarted")
    state = WorkflowFailed(f"web1 keeps running; {cause.text}").quoting(cause)
    joined = join_errors([state, other])
    assert all(joined.quotes(each.text) for each in (cause, state, other, joined))


def test_a_sentence_is_not_taken_for_a_longer_one_that_contains_it():
    assert not WorkflowFailed("olddb was restarted").quotes("db was restarted")
