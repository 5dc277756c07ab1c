# Everything from a fresh clone: `make demo` shows it, `make test` tests it.
# What is missing is installed: Debian packages where this is root, Python packages into .venv.

VENV   := .venv
BIN    := $(VENV)/bin
STAMP  := $(VENV)/.installed
PYTHON ?= $$(requirements/python)
ROOT   := $(filter 0,$(shell id -u))
JOBS   ?= 5
LAB    := PYTHONPATH=tests $(BIN)/python -m lab $(if $(RELEASE),--release $(RELEASE)) \
            $(if $(PROFILE),--profile $(PROFILE))
COMMA  := ,

ifdef PACEMAKER
export VMFERRY_LAB_PACEMAKER := $(abspath $(PACEMAKER))
endif
ifdef ACCEL
export VMFERRY_LAB_ACCEL := $(ACCEL)
endif

# The versions of Python that vmferry supports, and the one that its packages bundle.
PYTHONS := $(shell sed -n 's/.*"Programming Language :: Python :: \(3\.[0-9]*\)".*/\1/p' pyproject.toml)
BUNDLED := $(shell cat .python-version)

# Compiled once, as where pip has installed it, and not at each start.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help demo test test-simulation test-pacemaker test-system test-lab test-search test-release prepare check format lab lab-down machines test-machines record bench screenshots man dist pythons update clean

help:
	@echo 'make demo         the board on a simulated cluster'
	@echo 'make test         the quick tests; THOROUGH=1: all that need no cluster and no root'
	@echo 'make test-simulation  every operation, disturbed at every moment; SEEDS=1-1000, REPLAY='
	@echo 'make test-pacemaker  the system tests that need only pacemaker-cli-utils, and no root'
	@echo 'make test-system  the tests with sshd, terminals and the tools of Pacemaker (root)'
	@echo 'make test-lab     the tests on a real cluster made of namespaces (root);'
	@echo '                  SUITE= one of: $(SUITES); SHARE=2/5;'
	@echo '                  RELEASE= the Debian of its nodes: bookworm, trixie, sid;'
	@echo '                  PACEMAKER= a folder with compiled sources of Pacemaker, for its nodes;'
	@echo '                  ACCEL=kvm as for make lab;'
	@echo '                  PROFILE=enterprise for nodes like those of RHEL and SLES;'
	@echo '                  with SUITE=stacks: PROFILE= selects, RECORD=1 records for make test'
	@echo 'make test-search  random clusters and operations on the lab (root); SEEDS=1-20, RELEASE=, REPLAY='
	@echo 'make test-release two hours of what CI does not run (root); ONLY=, SINCE=, PACEMAKERS=, REPORT=1'
	@echo 'make check        ruff, mypy, import contracts, shellcheck'
	@echo 'make format       format the code, and let ruff fix what it can'
	@echo 'make lab          a real cluster on this machine, and the board on it (root); RELEASE=; PACEMAKER=;'
	@echo '                  PROFILE=enterprise, or any of: ceph,gluster,virtlockd,ipmi,links,tls;'
	@echo '                  ACCEL=kvm runs the guests on KVM. Commit first: a machine whose KVM is'
	@echo '                  implemented in software was once lost after such a lab had been killed'
	@echo 'make lab-down     take that cluster down'
	@echo 'make machines     two emulated machines with shared storage, and the board on them (root);'
	@echo '                  PROFILE= one of: gfs2 lvmlockd ocfs2 drbd sbd'
	@echo 'make test-machines  the tests on those machines (root); PROFILE='
	@echo 'make record       record their answers again, for make test (root); PROFILE='
	@echo 'make bench        benchmarks: ratios against something run beside it (root);'
	@echo '                  RELEASE=; BENCH="--only standby"'
	@echo 'make screenshots  draw the pictures of the documentation again'
	@echo 'make man          generate the man page and docs/reference/ from the code'
	@echo 'make dist         the wheel, a self-contained archive, a .deb and an .rpm, in dist/'
	@echo 'make pythons      an environment for each supported Python: .venv-3.14, …'
	@echo 'make update       move the locked versions to the newest, for all of them'

# The demo needs no tools. But an environment that has them, or is about to, is not made smaller.
demo: $(if $(wildcard $(STAMP))$(filter-out demo,$(MAKECMDGOALS)),$(STAMP),$(VENV)/.demo)
	@$(BIN)/vmferry demo

# A tenth of the tests takes most of the time: those of whole commands and of the board.
ALL_TESTS   := unit simulated simulation contract
QUICK_TESTS := unit contract simulated/operations/staged simulated/tui/test_move.py \
  simulated/tui/test_drops_in_a_row.py simulated/tui/test_lost_screen.py \
  simulated/tui/test_planned_events.py simulated/cli/test_status.py simulated/cli/test_names.py \
  simulated/test_commands_and_views.py simulated/test_other_cib.py simulation/test_simulation.py \
  simulation/test_statements.py

# These tests hardly wait, and each worker imports them all: one for each core is enough.
test: JOBS = $(shell nproc)
test: $(STAMP)
	VMFERRY_TEST_PATIENCE=$${VMFERRY_TEST_PATIENCE:-60} VMFERRY_TEST_QUICK=$(if $(THOROUGH),,1) \
	  $(BIN)/pytest -n $(JOBS) --maxprocesses 8 --dist worksteal \
	  -m 'not lab' $(addprefix tests/,$(if $(THOROUGH),$(ALL_TESTS),$(QUICK_TESTS)))

# More workers than cores, since these often wait. On the lab, each worker has a cluster of its own.
PYTEST = $(BIN)/pytest -n $(JOBS) --dist loadfile --no-loadscope-reorder --durations=20 --durations-min=20

test-simulation: $(STAMP)
	@PYTHONPATH=tests $(BIN)/python -m simulation --jobs $$(nproc) \
	  $(if $(SEEDS),--seeds $(SEEDS)) $(if $(REPLAY),--replay '$(REPLAY)') $(SIMULATION)

# Every test in these places runs, unless it is marked `lab` or `root`. So a new test that needs more
# than Pacemaker's tools fails here until it has such a mark. Debian has the tools in /usr/sbin.
PACEMAKER_TESTS := pacemaker history doctor/test_on_fail.py
test-pacemaker: JOBS = $(shell nproc)
test-pacemaker: export PATH := $(PATH):/usr/sbin
test-pacemaker: $(STAMP)
	@command -v crm_simulate >/dev/null || \
	  { echo 'vmferry: crm_simulate is missing: as root, apt-get install pacemaker-cli-utils' >&2; exit 1; }
	$(BIN)/pytest -n $(JOBS) --maxprocesses 8 --dist worksteal --fail-on-skip \
	  -m 'not lab and not root' $(addprefix tests/system/,$(PACEMAKER_TESTS))

# Terminals and SSH depend most on Python's version, so these run on the one that most users have.
test-system: BIN = .venv-$(BUNDLED)/bin
test-system:
	$(PYTEST) --prepare -m 'not variant' tests/system

# The suites of the lab, as arguments of pytest. docs/development/lab.md says what each is for.
SUITES  := usual short variants days comparison upgrade incidents losses guests fleet compression stacks scheduler hardware dist
SUITE   ?= usual
CLUSTER := tests/cluster tests/contract
TOOLS   := tests/system/options tests/system/pacemaker/test_scheduler.py tests/system/doctor
REGULAR := lab and not (dist or upgrade or incident or loss or guests or fleet or stacks or comparison or compression)
USUAL   := $(REGULAR) and not variant
suite.usual      := -m '$(USUAL)' $(CLUSTER)
suite.short      := -m 'lab and short' $(CLUSTER) $(TOOLS)
suite.variants   := -m '$(REGULAR) and variant' --ignore tests/cluster/days $(CLUSTER)
suite.days       := --dist load tests/cluster/days
suite.comparison := --dist load -m comparison tests/cluster/operations
suite.upgrade    := tests/cluster/upgrade
suite.incidents  := -m incident tests/cluster tests/system/history
suite.losses     := -n 0 -m loss $(CLUSTER)
suite.guests     := --dist load -m guests tests/cluster/operations
suite.fleet      := -n 0 -m fleet tests/cluster/operations
suite.compression := -n 3 --dist worksteal tests/cluster/compression
suite.stacks     := -n 0 -m stacks -k '$(subst $(COMMA), or ,$(PROFILE))' tests/cluster/stacks
suite.scheduler  := --dist load tests/system/options tests/system/pacemaker/test_simulate_excerpt.py \
  tests/system/pacemaker/test_advice.py \
  $(if $(INPUTS),tests/support/pacemaker/moves_of_inputs.py tests/support/history/reasons_of_inputs.py)
suite.hardware   := -n 0 tests/hardware/recorded_hosts.py
suite.dist       := -m dist tests/cluster/install
size.incidents   := VMFERRY_INCIDENTS=$(or $(INCIDENTS),1)
size.hardware    := VMFERRY_HARDWARE_INPUTS=$(INPUTS)
size.scheduler   := VMFERRY_OPTION_CLUSTERS=2000 VMFERRY_MOVE_CLUSTERS=5000 VMFERRY_ADVICE_CLUSTERS=200 VMFERRY_SCHEDULER_INPUTS=$(INPUTS)

# What failed has a second try, by itself: on a busy machine a whole cluster may be late once. The
# output and the summary of .ci/run name it. Exit code 12 (tests/support/second_try.py) says that
# every test has run, and that no guest was harmed.
LAB_TESTS = VMFERRY_LAB_PROFILE=$(if $(filter stacks,$(SUITE)),,$(PROFILE)) \
  VMFERRY_LAB_RELEASE=$(RELEASE) VMFERRY_RECORD=$(RECORD) $(size.$(SUITE)) $(PYTEST) --prepare \
  -o cache_dir=.pytest_cache/$(SUITE)-$(RELEASE)$(PROFILE) $(if $(SHARE),--share=$(SHARE)) \
  $(or $(suite.$(SUITE)),$(error SUITE=$(SUITE) is none of: $(SUITES)))
test-lab: $(STAMP) $(filter dist,$(SUITE))
	$(LAB_TESTS) --first-try; status=$$?; [ $$status = 12 ] || exit $$status; \
	  echo 'SECOND TRY of what failed:'; \
	  $(LAB_TESTS) -n 0 --last-failed --last-failed-no-failures none --maxfail 1 -v \
	    --second-try='$(strip $(SUITE) $(RELEASE) $(PROFILE))'

test-search: $(STAMP)
	VMFERRY_LAB_RELEASE=$(RELEASE) PYTHONPATH=tests $(BIN)/python -m search \
	  $(if $(SEEDS),--seeds $(SEEDS)) $(if $(REPLAY),--replay '$(REPLAY)') $(SEARCH)

test-release: $(STAMP)
	@PYTHONPATH=tests $(BIN)/python -m release $(if $(ONLY),--only $(ONLY)) $(if $(REPORT),--report) \
	  $(if $(SINCE),--since '$(SINCE)') $(if $(PACEMAKERS),--pacemakers '$(PACEMAKERS)')

# Fetches what the lab needs, and that of RELEASE, so that it need not be waited for later.
prepare: $(STAMP)
	$(LAB) prepare

check: $(STAMP)
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/shellcheck requirements/install requirements/python requirements/update packaging/launcher \
	  packaging/build-libvirt packaging/vmferry-ups .ci/run
	PYTHONPATH=tests $(BIN)/python -m support.shell

format: $(STAMP)
	$(BIN)/ruff check --fix
	$(BIN)/ruff format

lab: $(STAMP)
	@$(LAB) board

lab-down: $(STAMP)
	$(LAB) down

machines: $(STAMP)
	@PYTHONPATH=tests $(BIN)/python -m machines board $(PROFILE)

# The test with NUT, on gfs2, installs the .deb.
test-machines: $(STAMP) $(if $(filter-out gfs2 ups,$(PROFILE)),,dist)
	$(BIN)/pytest -v -k '$(PROFILE)' tests/machines

record: $(STAMP)
	PYTHONPATH=tests $(BIN)/python -m machines record $(PROFILE)

bench: $(STAMP)
	VMFERRY_LAB_RELEASE=$(RELEASE) PYTHONPATH=tests $(BIN)/python -m bench $(BENCH)

screenshots: $(STAMP)
	$(BIN)/python screenshots/make.py

man: $(STAMP)
	$(BIN)/python -m tui.cli.man_page >docs/vmferry.1
	PYTHONPATH=tests $(BIN)/python -m support.reference

dist: $(STAMP)
	$(BIN)/python packaging/make.py

clean:
	rm -rf build dist $(VENV) .venv-* .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .hypothesis

# What is installed is what was tried: versions and hashes stand in requirements/.
LOCKS := requirements/dev.txt requirements/libvirt.txt
$(STAMP): pyproject.toml $(LOCKS)
	python=$(PYTHON) && requirements/install $(VENV) "$$python"

$(VENV)/.demo: pyproject.toml requirements/demo.txt
	python=$(PYTHON) && requirements/install $(VENV) "$$python" demo

update: $(STAMP)
	requirements/update $(BIN)/python

# Beside .venv: an environment for each supported Python. Some tests run vmferry under each.
test-system test-lab: pythons
pythons: $(PYTHONS:%=.venv-%/.installed)

.venv-%/.installed: pyproject.toml $(LOCKS) requirements/conda.txt
	python=$$(requirements/python $*) && requirements/install .venv-$* "$$python"
