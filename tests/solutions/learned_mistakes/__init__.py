"""Model-written mistakes in other designs than the reference, each of which has led to a change of a graded test.

Each table lists them by the solution that they change. The tests in `caught_by` must fail with every seed.
"""

from tests.solutions.learned_mistakes import lab1, lab2, shardkv, shardmaster

LEARNED = [
    (solution, mistake)
    for table in (lab1, lab2, shardkv, shardmaster)
    for solution, mistakes in table.MISTAKES.items()
    for mistake in mistakes
]
