// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseTarget } from './target.ts'

function buildDaemonSet(container: object, label = 'v0.15.3'): object {
  const spec = { template: { spec: { containers: [{ name: 'speaker', ...container }] } } }
  return { metadata: { labels: { 'app.kubernetes.io/version': label } }, spec }
}

for (const { name, container, given, expected } of [
  {
    name: 'prefers the image tag to the label, and defaults to native mode',
    container: { image: 'mirror:5000/speaker:v0.14.10@sha256:00' },
    expected: { version: '0.14.10', bgpMode: 'native', loadBalancerClass: null, ignoresExcludeLabel: false },
  },
  { name: 'falls back on the label', container: { image: 'speaker:main' }, expected: { version: '0.15.3' } },
  {
    name: 'prefers a given version',
    container: { image: 's:v0.14.9' },
    given: '0.16.1',
    expected: { version: '0.16.1' },
  },
  {
    name: 'reads the mode and the flags',
    container: {
      env: [{ name: 'METALLB_BGP_TYPE', value: 'frr-k8s' }],
      args: ['--lb-class=example.com/lb', '--ignore-exclude-lb', '--frrk8s-namespace=frr'],
    },
    expected: {
      bgpMode: 'frr-k8s',
      loadBalancerClass: 'example.com/lb',
      ignoresExcludeLabel: true,
      frrK8sNamespace: 'frr',
    },
  },
  {
    name: 'reads the value of a flag from the next argument, unless that is a flag',
    container: { args: ['--ignore-exclude-lb', '--lb-class', 'example.com/lb', '-frrk8s-namespace', 'frr'] },
    expected: { loadBalancerClass: 'example.com/lb', ignoresExcludeLabel: true, frrK8sNamespace: 'frr' },
  },
]) {
  test(`parseTarget ${name}`, () =>
    assert.partialDeepStrictEqual(parseTarget(buildDaemonSet(container), given), expected))
}

test('parseTarget rejects the speaker of metallb-ts, and an unknown BGP mode', () => {
  assert.throws(() => parseTarget(buildDaemonSet({ image: 'speaker:v0.1.0' }, 'v0.1.0')), /not recognizable as MetalLB/)
  assert.throws(() => parseTarget(buildDaemonSet({ env: [{ name: 'METALLB_BGP_TYPE', value: 'bird' }] })), /"bird"/)
})
