"""The programs of generated scenarios as data: their steps, their names, and how a seed draws them.

A program is a list of steps, and a step is the name of a method with its arguments. The first step starts the servers.
The name of a program lists all its steps, as in `start:2/kill:primary/wait:0.3`. So the name is enough to play the
program again, even if the seed would draw another one by now.
"""

import inspect
import re
from collections.abc import Callable, Collection, Coroutine, Iterable, Iterator
from random import Random
from typing import Annotated, Any, Final, Literal, get_args, get_origin

import msgspec

ProgramStep = tuple[str | int | float, ...]
"""One step of a program: the name of a method with `@step`, and then its arguments, as in `("kill", "primary")`."""

_Seconds = Annotated[float, msgspec.Meta(ge=0, le=60)]

SEPARATOR: Final = "/"
QUIET_SECONDS: Final = 30
"""The length of a long wait. Timers expire meanwhile, and idle replicas fill their logs."""
_WORD: Final = r"[\w.-]+"
_NAME: Final = re.compile(rf"start(:{_WORD})*(/{_WORD}(:{_WORD})*)*")


def step[F: Callable[..., Coroutine[Any, Any, None]]](method: F) -> F:
    """Mark a method of a `Player` as a step of its programs.

    Annotate each parameter with `int`, `str`, a `Literal`, or `float` for a time of up to 60 seconds. A parameter whose
    name ends with `role` takes one of the player's `roles`. Shrinking deletes steps, so a step must do nothing in a
    state in which it makes no sense.
    """
    method.is_step = True  # type: ignore[attr-defined]
    return method


def is_program(name: str) -> bool:
    """Whether a value of `--episode` is meant as a program, even if it is mistyped."""
    return SEPARATOR in name or name.partition(":")[0] == "start"


def name_of(program: Iterable[ProgramStep]) -> str:
    """Return the name of a program. It needs no quotes in a shell."""
    return SEPARATOR.join(":".join(map(str, each)) for each in program)


def parse(name: str, player: Any) -> list[tuple[str, list[Any]]]:
    """Return the method and the arguments of each step, for a subclass of `Player`. Raises `ValueError`."""
    if not _NAME.fullmatch(name):
        raise ValueError(f"{name!r} is not a program. It must look like start:3/kill:primary/wait:0.3")
    methods = {name: each for name, each in inspect.getmembers(player) if getattr(each, "is_step", False)}
    program = []
    for text in name.split(SEPARATOR):
        method, *words = text.split(":")
        if method not in methods:
            raise ValueError(f"{method!r} cannot be the next step. Choose one of {', '.join(methods)}")
        _, *parameters = inspect.signature(methods[method], eval_str=True).parameters.values()
        if len(words) != len(parameters):
            usage = ":".join([method, *(parameter.name.upper() for parameter in parameters)])
            raise ValueError(f"the step {text!r} must have the form {usage}")
        try:
            arguments = [_argument(word, each, player.roles) for word, each in zip(words, parameters, strict=True)]
        except ValueError as error:
            raise ValueError(f"in the step {text!r}, {error}") from None
        program.append((method, arguments))
        methods.pop("start", None)  # the servers start only once
    return program


def _argument(word: str, parameter: inspect.Parameter, roles: Collection[str]) -> Any:
    """Convert a word to the type of its parameter. Raises `ValueError`."""
    kind = str if parameter.annotation is parameter.empty else parameter.annotation
    if parameter.name.endswith("role") or get_origin(kind) is Literal:
        choices = {str(each): each for each in get_args(kind) or roles}
        if word not in choices:
            raise ValueError(f"{word!r} must be one of {', '.join(choices)}")
        return choices[word]
    try:
        return msgspec.convert(word, _Seconds if kind is float else kind, strict=False)
    except msgspec.ValidationError as error:
        raise ValueError(f"{word!r} does not fit: {error}") from None


class Swarm:
    """The random choices of one program. Of each list of alternatives, a program uses only a random subset.

    This is known as swarm testing. Some bugs need the same kind of step several times, and others are hidden by one
    kind of step. Programs that always mixed all kinds would rarely find either.
    """

    def __init__(self, seed: int) -> None:
        self.random = Random(f"program {seed}")
        """For choices that need no subset."""
        self._subsets: dict[tuple[Any, ...], list[Any]] = {}

    def pick[T](self, *choices: T) -> T:
        """Return one of this program's subset of the choices. Repeat a choice to make it more likely."""
        if choices not in self._subsets:
            subset = [each for each in choices if self.chance(0.5)]
            self._subsets[choices] = subset or list(choices)
        choice: T = self.random.choice(self._subsets[choices])
        return choice

    def chance(self, probability: float) -> bool:
        """Return True with this probability."""
        return self.random.random() < probability

    def rounds(
        self,
        fault: Callable[[Swarm], Iterable[ProgramStep]],
        event: Callable[[Swarm], Iterable[ProgramStep]],
        probe: Callable[[Swarm], Iterable[ProgramStep]],
    ) -> Iterator[ProgramStep]:
        """Yield one to three rounds of steps. In each, faults begin, a few events happen, and some faults end.

        Each argument draws some steps: those of a fault, of an ordinary event, and of a probe. A probe follows the end
        of a fault at once, because a server that a late message has misled may soon correct itself.
        """
        endings: list[ProgramStep] = []
        for rounds_left in reversed(range(self.pick(1, 2, 2, 3))):
            for draw in [fault] * self.pick(1, 1, 2) + [event] * self.pick(1, 2, 3, 4):
                for each in draw(self):
                    endings += self._endings_of(each)
                    yield each
            self.random.shuffle(endings)
            while endings and self.chance(0.5 if rounds_left else 0.9):
                yield endings.pop()
                yield from probe(self)

    def with_extras(self, steps: Iterable[ProgramStep]) -> list[ProgramStep]:
        """Return these steps, which follow `start`. In some programs, add slow messages, restarts or a long wait.

        Only a server that one of the steps restarts is restarted again, so a course without restarts gets none.
        """
        program = list(steps)
        restarts = [index for index, (method, *_) in enumerate(program) if method == "restart"]
        if restarts and self.chance(0.4):
            first = self.random.choice(restarts) + 1
            for _ in range(self.pick(1, 1, 2)):
                program.insert(first + self.pick(0, 0, 1, 3), ("restart_again",))
        if self.chance(0.06):
            program.insert(self.random.randint(0, len(program)), ("wait", QUIET_SECONDS))
        for _ in range(self.random.choice([0, 0, 0, 1, 2, 3])):
            program.insert(0, ("slow", self.pick(0.02, 0.1, 0.4, 1.5), self.random.randrange(1000)))
        return program

    def _endings_of(self, begun: ProgramStep) -> list[ProgramStep]:
        match begun:
            case ("pause", _):
                return [("resume",)]
            case ("fault", _, caller, callee, _):
                return [("end", caller, callee, self.pick("in_order", "in_order", "reversed", "only_oldest", "lost"))]
        return []
