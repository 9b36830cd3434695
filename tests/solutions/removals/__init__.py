"""Each situation under "The problem" in labs 1 to 3, with model-written edits that remove what handles it.

`test_removals.py` checks in the simulation that each removal costs points, and `each_removal.py` in the sandbox.
"""

from tests.solutions.removals import lab1, lab2, lab3

SITUATIONS = {"lab1": lab1.SITUATIONS, "lab2": lab2.SITUATIONS, "lab3": lab3.SITUATIONS}
REMOVALS = {
    f"{lab}-stage{situation.stage}-{situation.name}-{removal.design}": removal
    for lab, situations in SITUATIONS.items()
    for situation in situations
    for removal in situation.removals
}
WRONG = {name: removal for name, removal in REMOVALS.items() if removal.caught_by}
