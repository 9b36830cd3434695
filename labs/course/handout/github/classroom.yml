# Grades each push, and reports the points to GitHub Classroom. In Classroom, protect everything except mine,
# so that students cannot change how they are graded.
name: Grade
on:
  push:
  workflow_dispatch:
permissions:
  actions: read
  checks: write
  contents: read
concurrency:
  group: grade-${{ github.ref }}
  cancel-in-progress: true
jobs:
  grade:
    if: github.actor != 'github-classroom[bot]'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.12"
      - id: lab
        # The output contains names that the student has chosen. GitHub must not take them for commands.
        run: |
          token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
          echo "::stop-commands::$token"
          trap 'echo "::$token::"' EXIT
          ./lab grade mine --out "$RUNNER_TEMP/graded" @OPTIONS@ --seconds @SECONDS@ --github
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: graded
          path: |
            ${{ runner.temp }}/graded/index.html
            ${{ runner.temp }}/graded/students
            ${{ runner.temp }}/graded/results.json
            ${{ runner.temp }}/graded/runs
      - uses: classroom-resources/autograding-grading-reporter@v1
        env:
          LAB_RESULTS: ${{ steps.lab.outputs.result }}
        with:
          runners: lab
