// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the Prometheus alerts in the shipped manifests: each has a runbook, is listed in the troubleshooting guide,
 * and queries only metrics that exist.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { getNestedList, getNestedString } from '../../src/lib/unstructured.ts'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const RUNBOOKS = 'docs/runbooks/'
/** Series that Prometheus generates itself. */
const BUILTIN_SERIES = ['up', 'ALERTS']

const documents = parseAllDocuments(readRepoFile('deploy/manifests/monitoring/monitoring.yaml')).map(
  (document): unknown => document.toJS(),
)
const groups = documents.flatMap((document) => getNestedList(document, 'spec', 'groups'))
const alerts = groups
  .flatMap((group) => getNestedList(group, 'rules'))
  .map((rule) => ({
    name: getNestedString(rule, 'alert'),
    expr: getNestedString(rule, 'expr'),
    severity: getNestedString(rule, 'labels', 'severity'),
    summary: getNestedString(rule, 'annotations', 'summary'),
    description: getNestedString(rule, 'annotations', 'description'),
    runbook: getNestedString(rule, 'annotations', 'runbook_url'),
  }))

test('every alert has a severity, a summary, a first command to run and an existing runbook', () => {
  assert.ok(alerts.length > 0)
  for (const { name, severity, summary, description, runbook } of alerts) {
    assert.match(severity, /^(?:critical|warning)$/, name)
    assert.notEqual(summary, '', name)
    // An alert about the API server's VIP needs a command that works without the API server.
    assert.match(description, name.includes('ControlPlane') ? / Run: metallb \S/ : / Run: kubectl \S/, name)
    assert.ok(listRepoFiles().includes(runbook), `${name}: runbook ${runbook} does not exist`)
  }
})

test('every runbook belongs to an alert and names all alerts that link to it', () => {
  const byRunbook = Map.groupBy(alerts, ({ runbook }) => runbook)
  const runbookPaths = listRepoFiles().filter((path) => path.startsWith(RUNBOOKS))
  assert.deepEqual(runbookPaths.toSorted(), [...byRunbook.keys()].toSorted())
  for (const [page, runbookAlerts] of byRunbook) {
    const text = readRepoFile(page)
    for (const { name } of runbookAlerts) assert.ok(text.includes(name), `${page} does not mention alert ${name}`)
  }
})

test('docs/troubleshooting.md lists every alert with a link to its runbook', () => {
  const rows = [...readRepoFile('docs/troubleshooting.md').matchAll(/\[(MetalLB\w+)\]\((runbooks\/\w+\.md)\)/g)]
  const listed = rows.map(([, name, page]) => `${name} docs/${page}`)
  const installed = alerts.map(({ name, runbook }) => `${name} ${runbook}`)
  assert.deepEqual(listed.toSorted(), [...new Set(installed)].toSorted())
})

test('every metric that an alert queries is listed in docs/reference/metrics.md', () => {
  const known = new Set(
    [...readRepoFile('docs/reference/metrics.md').matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name),
  )
  for (const { name, expr } of alerts) {
    const referenced = expr.match(/\bmetallb_\w+/g) ?? []
    assert.ok(referenced.length > 0 || BUILTIN_SERIES.some((series) => expr.includes(series)), name)
    assert.deepEqual(
      referenced.filter((metric) => !known.has(metric)),
      [],
      name,
    )
  }
})
