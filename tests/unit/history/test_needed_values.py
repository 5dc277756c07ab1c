"""An archive keeps the values that somebody reads, and no others."""

from __future__ import annotations

import ast
import re
from xml.sax.saxutils import quoteattr

import pytest

from backends.history.report import needed
from backends.history.report.masking import ArchiveMask
from backends.model.vm_settings import PORT_PARAMETERS
from backends.pacemaker.agents import Agent, Agents
from support.paths import TESTS
from tui.cli.formats.markdown import plain

LISTED = needed.OF_VMS.union(needed.OF_PACEMAKER, *needed.OF_AGENTS.values())
SETTINGS = re.compile(r"(^|[._])(parameters(_on)?|given|meta)(\([^()]*\))?$")
"""How the source calls the parameters and the meta attributes of a resource."""
OF_XML = {"id", "score", "class", "provider", "type", "rsc", "with-rsc", "then"}
OPERATIONS = {"migrate_to", "migrate_from", "stop"}
"""Neither are parameters, but the search cannot tell that."""


def find_names_read(source):
    """Return the names that are looked up in a resource's settings, also through a constant or
    an argument."""
    tree = ast.parse(source)
    functions = (each for each in tree.body if isinstance(each, ast.FunctionDef))
    readers = {each.name: each for each in functions if "parameters.get(name" in ast.unparse(each)}
    bound = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Assign):
            bound.setdefault(ast.unparse(node.targets[0]), []).append(node.value)
        elif isinstance(node, ast.For | ast.comprehension):
            bound.setdefault(ast.unparse(node.target), []).append(node.iter)
        elif isinstance(node, ast.Call) and (called := readers.get(ast.unparse(node.func))):
            for argument, value in zip(called.args.args, node.args, strict=False):
                bound.setdefault(argument.arg, []).append(value)

    def resolve(node, depth=0):
        match node:
            case ast.Constant(str(name)):
                return {name}
            case ast.Tuple(parts) | ast.List(parts) | ast.Set(parts):
                return {name for part in parts for name in resolve(part, depth)}
            case ast.IfExp(_, one, other):
                return resolve(one, depth) | resolve(other, depth)
            case ast.Name(name) if depth < 2:
                return {found for each in bound.get(name, ()) for found in resolve(each, depth + 1)}
        return set()

    names = set()
    for node in ast.walk(tree):
        match node:
            case (
                ast.Call(ast.Attribute(settings, "get"), [key, *_])
                | ast.Subscript(settings, key, ast.Load())
                | ast.Compare(key, [ast.In() | ast.NotIn()], [settings])
            ) if SETTINGS.search(ast.unparse(settings)):
                names |= resolve(key)
    return names


def test_every_parameter_that_the_source_reads_is_on_the_list():
    read = set(PORT_PARAMETERS)
    for file in (TESTS.parent / "backends").rglob("*.py"):
        source = file.read_text()
        if "simulated" not in file.parts and re.search(r"parameters|\bmeta\b", source):
            read |= find_names_read(source)
    assert {"config", "drbd_resource", "dampening_delay", "stateless"} <= read
    unlisted = read - LISTED - OF_XML - OPERATIONS
    assert {name for name in unlisted if not name.startswith("pcmk_")} == set()


@pytest.mark.parametrize(
    "source",
    [
        'resource.parameters.get("new")',
        'primitive.parameters()["new"]',
        'NAME = "new"\nNAME in parameters',
        '[each.meta.get(name) for name in ("new",)]',
    ],
)
def test_a_new_parameter_would_be_noticed(source):
    assert find_names_read(source) == {"new"}


def test_every_documented_option_is_on_the_list():
    page = (TESTS.parent / "docs/development/options.md").read_text()
    assert set(re.findall(r"^\| `([\w-]+)`", page, re.M)) - LISTED == {"description", "copyindirs"}


def pair(name, value, kind="instance_attributes"):
    nvpair = f'<nvpair id="{name}" name="{name}" value={quoteattr(value)}/>'
    return f'<{kind} id="{name}-set">{nvpair}</{kind}>'


def cib(*, node=" ", resource=" ", agent="Helper", rule=" ", alert=" ", status=" "):
    return f"""<cib epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="alpha">{node}</node></nodes><resources>
<primitive id="r" class="ocf" provider="site" type="{agent}">{resource}</primitive></resources>
<constraints><rsc_location id="l" rsc="r"><rule id="u" score="1">{rule}</rule></rsc_location>
</constraints><alerts><alert id="a" path="/bin/page">{alert}</alert></alerts></configuration>
<status>{status}</status></cib>""".encode()


@pytest.mark.parametrize("secret", ["Zq7_x#Zq", 'Zq&"<éZq1', "Zqsunflower"])
@pytest.mark.parametrize(
    "place",
    [
        lambda secret: cib(resource=pair("luks_key", secret)),
        lambda secret: cib(resource=pair("target", secret)),
        lambda secret: cib(resource=pair("arguments", f"--psk {secret} --listen 8443")),
        lambda secret: cib(resource=pair("backup", secret, "meta_attributes")),
        lambda secret: cib(node=pair("ipmi_pw", secret)),
        lambda secret: cib(alert=pair("config", secret)),
        lambda secret: cib(alert=f"<recipient id='t' value={quoteattr(f'https://a/b/{secret}')}/>"),
    ],
)
def test_a_value_that_nobody_reads_is_masked_with_its_repetitions(place, secret):
    mask = ArchiveMask()
    assert b"Zq" not in mask.mask_xml(place(secret), 0)
    assert "Zq" not in mask.mask_text(f"the server rejects {secret}.")
    assert "Zq" not in mask.mask_markdown(plain(f"the server rejects {secret}."))
    failed = f"<lrm_rsc_op exit-reason={quoteattr(secret)}/>"
    assert b"Zq" not in mask.mask_xml(cib(status=failed), 0)


def test_prose_is_masked_but_its_words_and_dates_stay_in_a_log():
    mask, prose = ArchiveMask(), "migration of 2026-01-05 on alpha, login Zq7Zq"
    text = cib(
        resource=f'<!-- {prose} --><operations><op id="o" description="{prose}"/></operations>'
    )
    assert b"login" not in mask.mask_xml(text, 0)
    line = "2026-01-05 10:00:00 alpha: migration refused for "
    assert mask.mask_text(f"{line}Zq7Zq") == f"{line}******"


def test_the_parameters_of_a_site_s_own_agent_stay():
    text = cib(resource=pair("guest", "web-1") + pair("xml", "/Web.xml") + pair("pin", "Zq1Zq"))
    agents = Agents([Agent("ocf:site:Helper", domain="guest", meanings={"config": "xml"})])
    assert ArchiveMask(agents).mask_xml(text, 0) == text.replace(b"Zq1Zq", b"******")
    assert b"web-1" not in ArchiveMask().mask_xml(text, 0)


@pytest.mark.parametrize("attribute", ["rack", "ra%1"])
def test_what_a_rule_compares_stays_also_in_inputs_before_that_rule(attribute):
    values = {"node": pair("rack", "left"), "resource": pair("side", "right")}
    rule = f'<expression attribute="{attribute}" operation="eq" value="side" value-source="param"/>'
    mask, texts = ArchiveMask(), [cib(**values), cib(**values, rule=rule)]
    for text in texts:
        mask.learn_rules(text)
    assert [mask.mask_xml(text, 0) for text in texts] == texts
