# Everything from a fresh clone: `make demo` shows it, `make test` tests it.
# What is missing is installed: Debian packages where this is root, Python packages into .venv.

VENV   := .venv
BIN    := $(VENV)/bin
STAMP  := $(VENV)/.installed
# Debian's own Python where there is one, whatever stands first in PATH: operators have it, and the
# tests take a fifth less time than with one that was compiled without its optimizations.
PYTHON ?= $(shell /usr/bin/python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))' \
            2>/dev/null && echo /usr/bin/)python3
ROOT   := $(filter 0,$(shell id -u))
JOBS   ?= 5
LAB    := PYTHONPATH=tests $(BIN)/python -m lab $(if $(RELEASE),--release $(RELEASE))

# The first Python of a version that runs: pyenv has commands for those that are not switched on, too.
python = $(shell for each in python$(1) $(HOME)/.pyenv/versions/$(1).*/bin/python; do \
           $$each -c '' 2>/dev/null && echo $$each && break; done)

# Compiled once, as where pip has installed it, and not at each start.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help demo test test-long test-fast test-engine test-short test-releases test-incidents test-losses test-profiles test-options test-moves test-install prepare check format lab lab-down bench screenshots man pythons update clean

help:
	@echo 'make demo         the board on a simulated cluster'
	@echo 'make test         the tests; as root with those on a real cluster made of namespaces'
	@echo 'make test-long    the long scenarios on that cluster, which make test leaves out (root)'
	@echo 'make test-engine  the tests in which nodes die and migrations fail (root)'
	@echo 'make test-short   the shortest tests on that cluster, with RELEASE=trixie on that Debian (root)'
	@echo 'make test-releases  the tests of the lab on bookworm, trixie and sid, and in between (root)'
	@echo 'make test-incidents  all kinds of incident, and why each happened (root); RELEASE=trixie,'
	@echo '                  INCIDENTS=3: each three times'
	@echo 'make test-losses  nodes are killed, and each VM has to fare as the audit predicted (root);'
	@echo '                  LOSSES=24'
	@echo 'make test-profiles  migrations on labs that are configured as vendors do (root)'
	@echo 'make test-options  2,000 generated clusters for the scheduler of each release (root)'
	@echo 'make test-moves   5,000 generated clusters, whose moves are predicted from a part of the CIB'
	@echo 'make test-install  vmferry on an operator'"'"'s machine, with RELEASE=trixie of that Debian (root)'
	@echo 'make test-fast    the tests that need no lab'
	@echo 'make check        ruff, mypy, import contracts'
	@echo 'make lab          a real cluster on this machine, and the board on it (root);'
	@echo '                  RELEASE=trixie: of that Debian (bookworm, trixie, sid), or one for each node'
	@echo 'make lab-down     take that cluster down'
	@echo 'make bench        benchmarks: ratios against something run beside it (root);'
	@echo '                  with RELEASE=trixie on that Debian; BENCH='--only standby''
	@echo 'make screenshots  draw the pictures of the README again'
	@echo 'make man          write the man page again, from the texts of the help'
	@echo 'make pythons      an environment for each Python that is installed: .venv-3.12, …'
	@echo 'make update       move the locked versions to the newest, for all of them'

demo: $(STAMP)
	@$(BIN)/vmferry demo

# Side by side, since the lab's tests mostly wait for migrations; each worker has a lab of its own.
# In the order of collection, with the lab's files first: some workers take from either end.
SIDE_BY_SIDE := -n $(JOBS) --dist loadfile --no-loadscope-reorder --durations=20 --durations-min=20

# What failed has a second try, by itself: on a busy machine a whole cluster may be late once. The
# output names it. There is none after any harm to a guest (exit code 11). Each target remembers its
# own failures, so two may run at the same time.
define with_second_try
	export PYTEST_ADDOPTS="$$PYTEST_ADDOPTS -o cache_dir=.pytest_cache/$@"; \
	$(BIN)/pytest $(SIDE_BY_SIDE) $(1); status=$$?; [ $$status = 0 ] || { [ $$status = 1 ] && \
	  echo 'SECOND TRY of what failed:' && \
	  $(BIN)/pytest --last-failed --last-failed-no-failures none --maxfail 1 -v $(1); }
endef

USUAL := not variant and not upgrade and not incident and not profile and not install and not loss

# Collected once beforehand: otherwise each worker would compile all tests, at the same time.
test: $(STAMP)
	@$(BIN)/pytest --collect-only -qq >/dev/null || true
	$(call with_second_try,-m '$(USUAL) and not (long and lab)')

test-long: $(STAMP)
	$(call with_second_try,-m '$(USUAL) and long and lab' $(ON_EACH) tests/history)

# Fetches what tests need, and that of RELEASE, so that it need not be waited for later.
prepare: $(STAMP)
	$(LAB) prepare

# What every release must pass in every run: RELEASE=trixie. In no other directories than these.
ON_EACH := tests/test_lab.py tests/live tests/suite tests/engine tests/workflows tests/doctor \
           tests/doctor_storage tests/pacemaker/test_scheduler.py tests/options tests/install
test-short: $(STAMP)
	export VMFERRY_LAB_RELEASE=$(RELEASE); \
	$(call with_second_try,-m '(short or install) and lab' $(ON_EACH))

RELEASES := bookworm trixie sid
test-releases: $(addprefix test-release-,$(RELEASES))
	$(BIN)/pytest $(SIDE_BY_SIDE) -m upgrade

test-release-%: $(STAMP)
	VMFERRY_LAB_RELEASE=$* $(BIN)/pytest $(SIDE_BY_SIDE) -m 'lab and not upgrade and not profile and not loss' $(ON_EACH)

# What it says of incidents that it knows nothing of beforehand; by itself, since each is a minute.
test-incidents: $(STAMP)
	VMFERRY_LAB_RELEASE=$(RELEASE) VMFERRY_INCIDENTS=$(or $(INCIDENTS),1) \
	  $(BIN)/pytest $(SIDE_BY_SIDE) -m incident

# Nodes are killed under random configurations; half a minute each.
test-losses: $(STAMP)
	VMFERRY_LOSSES=$(or $(LOSSES),24) $(BIN)/pytest -m loss tests/engine/test_losses.py tests/suite \
	  tests/engine/test_audit_of_plans.py

test-engine: $(STAMP)
	$(BIN)/pytest $(SIDE_BY_SIDE) -m 'not profile and not loss' tests/engine

# Labs configured as vendors do: an hour. Each profile stays on one worker.
test-profiles: $(STAMP)
	$(BIN)/pytest -n $(JOBS) --dist loadgroup tests/engine/test_profiles.py

# Generated clusters with random options, asked of each release's scheduler.
test-options: $(addprefix test-options-,$(RELEASES))
test-options-%: $(STAMP)
	VMFERRY_LAB_RELEASE=$* VMFERRY_OPTION_CLUSTERS=2000 $(BIN)/pytest -n $(JOBS) tests/options

# Whether the scheduler says the same when it is told only what may influence a move: 5,000 clusters.
test-moves: $(STAMP)
	VMFERRY_MOVE_CLUSTERS=5000 VMFERRY_SCHEDULER_INPUTS=$(INPUTS) $(BIN)/pytest -n $(JOBS) \
	  tests/pacemaker/test_simulate_excerpt.py \
	  $(if $(INPUTS),tests/pacemaker/moves_of_inputs.py tests/history/reasons_of_inputs.py)

# The wheel of this checkout on an operator's machine: RELEASE=bookworm, trixie or sid.
test-install: $(STAMP)
	VMFERRY_LAB_RELEASE=$(RELEASE) $(BIN)/pytest tests/install

test-fast: $(STAMP)
	$(BIN)/pytest $(SIDE_BY_SIDE) -m 'not lab'

check: $(STAMP)
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(BIN)/mypy
	$(BIN)/lint-imports

format: $(STAMP)
	$(BIN)/ruff check --fix
	$(BIN)/ruff format

lab: $(STAMP)
	@$(LAB) board

lab-down: $(STAMP)
	$(LAB) down

bench: $(STAMP)
	VMFERRY_LAB_RELEASE=$(RELEASE) PYTHONPATH=tests $(BIN)/python -m bench $(BENCH)

screenshots: $(STAMP)
	$(BIN)/python screenshots/make.py

man: $(STAMP)
	$(BIN)/python -m tui.cli.man_page >docs/vmferry.1

clean:
	rm -rf $(VENV) .venv-* .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .hypothesis

# What is installed is what was tried: versions and hashes stand in requirements/.
LOCKS := requirements/dev.txt requirements/libvirt.txt
$(STAMP): pyproject.toml $(LOCKS)
	requirements/install $(VENV) $(PYTHON)

update: $(STAMP)
	requirements/update $(BIN)/python

# Beside .venv: one environment for each Python that is installed here, also by pyenv. Some tests run
# vmferry under each that is there, so these follow the locks as well.
test test-fast: $(wildcard .venv-3.*/.installed)
pythons: $(foreach version,3.11 3.12 3.13 3.14 3.15,$(if $(call python,$(version)),.venv-$(version)/.installed))

.venv-%/.installed: pyproject.toml $(LOCKS)
	requirements/install .venv-$* $(call python,$*)
