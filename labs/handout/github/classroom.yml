# Grades each push. The run's page shows the points and a table of the tests.
name: Grade
on:
  push:
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: grade-${{ github.ref }}
  cancel-in-progress: true
jobs:
  grade:
    runs-on: ubuntu-24.04
    timeout-minutes: @MINUTES@
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "@PYTHON@"
# @GO@
      - id: lab
        # The output contains names that the student has chosen. GitHub must not take them for commands.
        run: |
          token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
          echo "::stop-commands::$token"
          trap 'echo "::$token::"' EXIT
          ./lab grade mine --out "$RUNNER_TEMP/graded" @OPTIONS@ --seconds @SECONDS@ --github
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: graded
          path: |
            ${{ runner.temp }}/graded/index.html
            ${{ runner.temp }}/graded/students
            ${{ runner.temp }}/graded/results.json
            ${{ runner.temp }}/graded/runs
      - name: Points
        if: always() && steps.lab.outputs.points != ''
        env:
          POINTS: ${{ steps.lab.outputs.points }}
          MAX_POINTS: ${{ steps.lab.outputs.max_points }}
        run: |
          echo "::notice title=Points::$POINTS of $MAX_POINTS points"
          test "$POINTS" = "$MAX_POINTS"
