"""Expand macros without a compiler, by Prosser's algorithm: each token carries the macros that may not expand in it.

That *hide set*, ``Token.hidden``, stops a recursive macro. A *doubt* is a reason why a real compiler might produce
other tokens, such as a header that was not read. It passes from a macro and its arguments to the whole expansion. An
empty token carries it even if the expansion is empty.
"""

import re
from typing import Final, NamedTuple

from hammer2_proofs.c_prover.program import Place, Unsupported
from hammer2_proofs.c_prover.tokens import MAX_TOKENS, NAME, TOKEN, Token, Tokens
from hammer2_proofs.c_prover.unread_headers import ADVICE, UnreadHeaders, is_foreign_to

OF_THE_COMPILER: Final = ("_Pragma", "__VA_OPT__")


class Macro(NamedTuple):
    """A definition. An object-like macro has None for its parameters."""

    parameters: list[str] | None
    variadic: bool
    body: Tokens


def _definition(name: Token, rest: Tokens) -> Macro:
    if not rest or rest[0].text != "(" or rest[0].spaced:
        return Macro(None, variadic=False, body=rest)
    texts = [token.text for token in rest]
    if ")" not in texts:
        raise Unsupported(name.place, f"the parameters of the macro {name.text} are not closed")
    inside = texts[1 : texts.index(")")]
    parameters = [word for word in inside if NAME.fullmatch(word)]
    if inside[-2:] in (["..."], [",", "..."]):
        parameters.append("__VA_ARGS__")
    return Macro(parameters, "..." in inside, rest[len(inside) + 2 :])


def _quoted(argument: Tokens, place: Place) -> Token:
    text = "".join(f"{' ' * token.spaced}{token.text}" for token in argument).strip()
    return Token('"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"', place)


def _pasted(left: Token, right: Token) -> Token:
    text = left.text + right.text
    if len(text) > 1000 or (text and not TOKEN.fullmatch(text)):
        raise Unsupported(left.place, f"## does not make a token of {text[:40]}")
    doubt = left.doubt or right.doubt
    if any(re.fullmatch(r"__[A-Z_]+__", token.text) for token in (left, right)):
        doubt = f"## on a macro of the compiler makes {text}; install a compiler, or set $CC"
    elif name := next((token.text for token in (left, right) if token.may_be_macro), None):
        doubt = f"## on {name} needs a compiler: a header that was not read may define it; {ADVICE}"
    return Token(text, left.place, doubt, left.spaced)


class Macros:
    """The macros that are defined at some point of a file."""

    def __init__(self) -> None:
        self.defined: dict[str, Macro] = {}
        self.doubts: dict[str, str] = {}
        """The macros that a compiler might define otherwise, with the reason."""
        self.unread = UnreadHeaders()
        self._settled: set[str] = set()
        """The names that were certainly defined or undefined, and that no unread header may have changed since."""
        self._work = 0

    def pass_unread_header(self, header: str) -> None:
        """Doubt the macros that a header may redefine or undefine."""
        self.unread.add(header)
        spared = {name for name in self._settled if is_foreign_to(header, name)}
        for name in self._settled - spared:
            if name in self.defined and self.unread.may_define(name):
                reason = f"the macro {name} needs a compiler: {header} was not read, and may redefine it; {ADVICE}"
                self.doubts.setdefault(name, reason)
        self._settled = spared

    def may_come_from_header(self, name: str) -> bool:
        """Test whether a name that the port has not defined may be a macro all the same."""
        return name not in self._settled and self.unread.may_define(name)

    def define(self, name: Token, rest: Tokens, doubt: str) -> None:
        """Define a macro. In doubt, it keeps both bodies, so that no declaration in either is overlooked."""
        macro = _definition(name, rest)
        if doubt and name.text in self.defined:
            macro = macro._replace(body=self.defined[name.text].body + macro.body)
        self.undefine(name.text, doubt)
        self.defined[name.text] = macro

    def undefine(self, name: str, doubt: str) -> None:
        """Remove a macro, or mark it as doubtful."""
        if doubt:
            self.doubts[name] = doubt
        else:
            self.defined.pop(name, None)
            self.doubts.pop(name, None)
            self._settled.add(name)

    def spend(self, work: int, place: Place) -> None:
        """Count tokens towards the limit on time and memory."""
        self._work += work
        if self._work > MAX_TOKENS:
            raise Unsupported(place, f"preprocessing handles more than {MAX_TOKENS:,} tokens")

    def expand(self, tokens: Tokens) -> Tokens:
        """Expand all macros."""
        ahead = tokens[::-1]
        output = []
        while ahead:
            token = ahead.pop()
            if token.text in OF_THE_COMPILER:
                raise Unsupported(token.place, f"{token.text} needs a compiler; install one, or set $CC")
            macro = None if token.text in token.hidden else self.defined.get(token.text)
            if macro is None or (macro.parameters is not None and (not ahead or ahead[-1].text != "(")):
                output.append(token)
                continue
            arguments, used = ({}, [token]) if macro.parameters is None else self._arguments(token, macro, ahead)
            hidden = token.hidden & used[-1].hidden | {token.text}
            doubt = self.doubts.get(token.text) or next((source.doubt for source in (token, *used) if source.doubt), "")
            body = self._substituted(macro, arguments, token.place)
            self.spend(len(used) + sum(1 + len(part.hidden) // 8 for part in body) + len(hidden), token.place)
            ahead += [
                Token(part.text, token.place, part.doubt or doubt, part.spaced, part.hidden | hidden, part.may_be_macro)
                for part in body[::-1]
            ]
            if doubt:
                output.append(Token("", token.place, doubt))
        return output

    def _arguments(self, name: Token, macro: Macro, ahead: Tokens) -> tuple[dict[str, Tokens], Tokens]:
        """Take a call's arguments from the tokens ahead. Also return all the tokens that were taken."""
        parameters = macro.parameters or []
        depth = 0
        used = [ahead.pop()]
        arguments: list[Tokens] = [[]]
        while ahead and (depth or ahead[-1].text != ")"):
            token = ahead.pop()
            used.append(token)
            depth += {"(": 1, ")": -1}.get(token.text, 0)
            if token.text == "," and not depth and not (macro.variadic and len(arguments) == len(parameters)):
                arguments.append([])
            else:
                arguments[-1].append(token)
        if not ahead:
            raise Unsupported(name.place, f"the call of the macro {name.text} is not closed before the next directive")
        self.spend(len(used), name.place)
        if macro.variadic and len(arguments) < len(parameters):
            arguments.append([])
        elif macro.variadic and len(arguments) > 1 and not arguments[-1]:  # an empty argument is not an absent one
            arguments[-1] = [Token("", name.place)]
        if len(arguments) != len(parameters) and (parameters or arguments != [[]]):
            raise Unsupported(name.place, f"the macro {name.text} is called with the wrong number of arguments")
        return dict(zip(parameters, arguments, strict=False)), [*used, ahead.pop()]

    def _expanded_argument(self, argument: Tokens) -> Tokens:
        return [
            part._replace(may_be_macro=True)
            if NAME.fullmatch(part.text) and self.may_come_from_header(part.text)
            else part
            for part in self.expand(argument)
        ]

    def _substituted(self, macro: Macro, arguments: dict[str, Tokens], place: Place) -> Tokens:
        """Put the arguments into a macro's body. Each is expanded first, unless it is an operand of # or ##."""
        body = macro.body
        output: Tokens = []
        expanded: dict[str, Tokens] = {}
        variadic_names = (macro.parameters or [])[-1:] if macro.variadic else []
        for i, token in enumerate(body):
            before, after = (body[k].text if 0 <= k < len(body) else "" for k in (i - 1, i + 1))
            if token.text == "##" or (token.text == "#" and after in arguments):
                continue
            piece = arguments.get(token.text, [token])
            if before == "#" and token.text in arguments:
                piece = [_quoted(piece, place)]
                before = body[i - 2].text if i > 1 else ""
            elif token.text in arguments and "##" not in (before, after):
                if token.text not in expanded:
                    expanded[token.text] = self._expanded_argument(piece)
                piece = expanded[token.text]
            self.spend(len(piece), place)
            if before != "##" or not output:
                output += piece or [Token("", place)]
            elif (
                token.text in variadic_names and output[-1].text == ","
            ):  # GNU C drops this comma if there are no arguments
                output[-1:] = [output[-1], *piece] if piece else []
            elif piece:
                output[-1:] = [_pasted(output[-1], piece[0]) if output[-1].text else piece[0], *piece[1:]]
        return [token for token in output if token.text or token.doubt]
