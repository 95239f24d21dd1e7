// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the Prometheus alerts in the shipped manifests: each has a runbook, is listed in the troubleshooting guide,
 * and queries only metrics that exist.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { files, read } from './tree.ts'

const RUNBOOKS = 'docs/runbooks/'
/** Series that Prometheus generates itself. */
const OWN_SERIES = ['up', 'ALERTS']

const documents = parseAllDocuments(read('deploy/manifests/monitoring/monitoring.yaml')).map((one): unknown =>
  one.toJS(),
)
const groups = documents.flatMap((document) => listAt(document, 'spec', 'groups'))
const alerts = groups
  .flatMap((group) => listAt(group, 'rules'))
  .map((rule) => ({
    name: textAt(rule, 'alert'),
    expr: textAt(rule, 'expr'),
    severity: textAt(rule, 'labels', 'severity'),
    summary: textAt(rule, 'annotations', 'summary'),
    description: textAt(rule, 'annotations', 'description'),
    runbook: textAt(rule, 'annotations', 'runbook_url'),
  }))

test('every alert has a severity, a summary, a first command to run and an existing runbook', () => {
  assert.ok(alerts.length > 0)
  for (const { name, severity, summary, description, runbook } of alerts) {
    assert.match(severity, /^(?:critical|warning)$/, name)
    assert.notEqual(summary, '', name)
    assert.match(description, / Run: kubectl \S/, name)
    assert.ok(files().includes(runbook), `${name}: runbook ${runbook} does not exist`)
  }
})

test('every runbook belongs to an alert and names all alerts that link to it', () => {
  const byPage = Map.groupBy(alerts, ({ runbook }) => runbook)
  const pages = files().filter((path) => path.startsWith(RUNBOOKS))
  assert.deepEqual(pages.toSorted(), [...byPage.keys()].toSorted())
  for (const [page, some] of byPage) {
    const text = read(page)
    for (const { name } of some) assert.ok(text.includes(name), `${page} does not mention alert ${name}`)
  }
})

test('docs/help.md lists every alert with a link to its runbook', () => {
  const rows = [...read('docs/help.md').matchAll(/\[(MetalLB\w+)\]\((runbooks\/\w+\.md)\)/g)]
  const listed = rows.map(([, name, page]) => `${name} docs/${page}`)
  const installed = alerts.map(({ name, runbook }) => `${name} ${runbook}`)
  assert.deepEqual(listed.toSorted(), [...new Set(installed)].toSorted())
})

test('every metric that an alert queries is listed in docs/metrics.md', () => {
  const known = new Set([...read('docs/metrics.md').matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name))
  for (const { name, expr } of alerts) {
    const asked = expr.match(/\bmetallb_\w+/g) ?? []
    assert.ok(asked.length > 0 || OWN_SERIES.some((series) => expr.includes(series)), name)
    assert.deepEqual(
      asked.filter((metric) => !known.has(metric)),
      [],
      name,
    )
  }
})

test('a runbook that uses the kubectl plugin also gives the equivalent kubectl exec command', () => {
  for (const page of files().filter((path) => path.startsWith(RUNBOOKS))) {
    const text = read(page)
    const [, asked] = /^kubectl (metallb .+)$/m.exec(text) ?? []
    if (asked !== undefined) assert.match(text, /^`kubectl exec .+`$/m, page)
    assert.equal(/^`kubectl exec .* -- (.+)`$/m.exec(text)?.[1], asked, page)
  }
})
