// SPDX-License-Identifier: Apache-2.0
/** Tests the chart's NOTES. The stage `helm-3` leaves this file out, because Helm 3 renders them only with a cluster. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { CHART_DIRECTORY, runHelm } from '../../tools/generate/render-chart.ts'

/** Returns the NOTES that Helm prints after an installation with the given prometheusRule values. */
function renderNotes(...values: readonly string[]): string {
  const set = values.flatMap((value) => ['--set', `prometheus.prometheusRule.${value}`])
  return runHelm(['install', 'metallb', CHART_DIRECTORY, '--dry-run=client', ...set]).split(/^NOTES:$/m)[1] ?? ''
}

test("the chart's NOTES recommend setting runbookUrl if alerts are enabled without it", () => {
  assert.match(renderNotes('enabled=true'), /Set prometheus\.prometheusRule\.runbookUrl to the address/)
  for (const values of [['enabled=false'], ['enabled=true', 'runbookUrl=https://a/b']]) {
    const output = renderNotes(...values)
    assert.match(output, /is installed/)
    assert.doesNotMatch(output, /runbookUrl/)
  }
})

test("the chart's NOTES create the same objects as examples/basics/pool.yaml", () => {
  const notes = runHelm(['install', 'metallb', CHART_DIRECTORY, '--dry-run=client', '--namespace=metallb-system'])
  const example = readFileSync(new URL('../../examples/basics/pool.yaml', import.meta.url), 'utf8')
  const texts = [/<<END\n(.*?)\nEND$/ms.exec(notes)?.[1] ?? '', example]
  const [actual, expected] = texts.map((text) => parseAllDocuments(text).map((document): unknown => document.toJS()))
  assert.deepEqual(actual, expected)
})

test("the chart's NOTES suggest the imported pools instead of an example if compatibility is set", () => {
  const output = runHelm(['install', 'metallb', CHART_DIRECTORY, '--dry-run=client', '--set', 'compatibility={cilium}'])
  const [, notes = ''] = output.split(/^NOTES:$/m)
  assert.match(notes, /kubectl metallb import/)
  assert.doesNotMatch(notes, /kind: IPAddressPool/)
})

test("the chart's NOTES warn if loadBalancerClass omits the Services without a class", () => {
  const warns = ['', 'a.example/lan', 'none\\,a.example/lan'].map((value) => {
    const output = runHelm([
      'install',
      'metallb',
      CHART_DIRECTORY,
      '--dry-run=client',
      `--set=loadBalancerClass=${value}`,
    ])
    return /loadBalancerClass does not list none .*\n.* not announced/.test(output)
  })
  assert.deepEqual(warns, [false, true, false])
})

for (const { values, isNamed } of [
  { values: 'image.tag=v1', isNamed: true },
  { values: 'speaker.image.repository=a.example/metallb-ts/speaker', isNamed: true },
  { values: 'controller.image.repository=a.example/metallb-ts/controller', isNamed: true },
  { values: 'image.registry=localhost/', isNamed: true },
  { values: 'image.registry=a.example', isNamed: false },
  { values: 'image.registry=localhost:5000', isNamed: false },
  {
    values: 'speaker.image.repository=a.example/metallb-ts/s,controller.image.repository=a.example/metallb-ts/c',
    isNamed: false,
  },
]) {
  test(`the chart's NOTES ${isNamed ? 'name' : 'are silent about'} image.registry with ${values}`, () => {
    const output = runHelm(['install', 'metallb', CHART_DIRECTORY, '--dry-run=client', '--set', values])
    const [manifest = '', notes = ''] = output.split(/^NOTES:$/m)
    assert.equal(/image: "?localhost\//.test(manifest), isNamed)
    assert.equal(notes.includes('image.registry'), isNamed)
  })
}

for (const { values, isPlain } of [
  { values: 'prometheus.metricsPort=7472', isPlain: true },
  { values: 'prometheus.metricsPort=9120', isPlain: false },
  { values: 'prometheus.metricsPort=7472,prometheus.secureMetricsPort=7472', isPlain: false },
]) {
  test(`the chart's NOTES ${isPlain ? 'name the value that restores' : 'are silent about'} HTTPS with ${values}`, () => {
    const output = runHelm(['install', 'metallb', CHART_DIRECTORY, '--dry-run=client', '--set', values])
    const [manifest = '', notes = ''] = output.split(/^NOTES:$/m)
    assert.equal(/--port=9120|--metrics-secure/.test(manifest), !isPlain)
    if (isPlain) assert.match(notes, /plain HTTP.*MetalLB 0\.16.*prometheus\.secureMetricsPort=7472/)
    else assert.doesNotMatch(notes, /metricsPort/i)
  })
}

for (const { kind, asksForPool } of [
  { kind: 'IPAddressPool', asksForPool: false },
  { kind: 'L2Advertisement', asksForPool: true },
]) {
  test(`the chart's NOTES ${asksForPool ? 'ask' : 'do not ask'} for a pool if objects has an ${kind}`, () => {
    const values = JSON.stringify({ objects: [{ apiVersion: 'metallb.io/v1beta1', kind, metadata: { name: 'a' } }] })

    const output = runHelm(['install', 'metallb', CHART_DIRECTORY, '--dry-run=client', '--values=-'], values)

    const [, notes = ''] = output.split(/^NOTES:$/m)
    assert.match(notes, /is installed/)
    assert.equal(notes.includes('kind: IPAddressPool'), asksForPool)
  })
}
