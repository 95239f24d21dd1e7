// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetricRegistry, SERIES_PER_BATCH } from './metric-registry.ts'

const CASES: Readonly<{ name: string; arrange: (metrics: MetricRegistry) => void; expected: string }>[] = [
  { name: 'MetricRegistry renders nothing when it is empty', arrange: () => {}, expected: '' },
  {
    name: 'MetricRegistry renders HELP and TYPE for a metric without series',
    arrange: (metrics) => metrics.gauge('a', 'What a is.', ['pool']),
    expected: '# HELP a What a is.\n# TYPE a gauge\n',
  },
  {
    name: 'MetricRegistry renders no series for a metric without labels whose value is unknown',
    arrange: (metrics) => {
      metrics.gauge('a', 'A.').setCollector(() => [])
      metrics.counter('b_total', 'B.').setCollector(() => [])
    },
    expected: '# HELP a A.\n# TYPE a gauge\n# HELP b_total B.\n# TYPE b_total counter\n',
  },
  {
    name: 'MetricRegistry omits a label whose value is null',
    arrange: (metrics) => metrics.gauge('a', 'A.', ['peer', 'vrf']).setCollector(() => [[{ peer: 'x', vrf: null }, 0]]),
    expected: '# HELP a A.\n# TYPE a gauge\na{peer="x"} 0\n',
  },
  {
    name: 'MetricRegistry renders counters with and without labels',
    arrange: (metrics) => {
      metrics.counter('a_total', 'A.').setCollector(() => [[{}, 3.5]])
      metrics.counter('b_total', 'B.', ['pool', 'reason']).setCollector(() => [
        [{ pool: 'x', reason: 'y' }, 0],
        [{ reason: 'z', pool: 'x' }, 1],
      ])
    },
    expected:
      '# HELP a_total A.\n# TYPE a_total counter\na_total 3.5\n' +
      '# HELP b_total B.\n# TYPE b_total counter\nb_total{pool="x",reason="y"} 0\nb_total{pool="x",reason="z"} 1\n',
  },
  {
    name: 'MetricRegistry sorts metrics by name and keeps series in collection order',
    arrange: (metrics) => {
      metrics.gauge('b', 'B.', ['k']).setCollector(() => ['2', '1', '3'].map((k) => [{ k }, 7]))
      metrics.gauge('a', 'A.').setCollector(() => [[{}, 1]])
    },
    expected: '# HELP a A.\n# TYPE a gauge\na 1\n# HELP b B.\n# TYPE b gauge\nb{k="2"} 7\nb{k="1"} 7\nb{k="3"} 7\n',
  },
  {
    name: 'MetricRegistry escapes special characters in help text and label values',
    arrange: (metrics) =>
      metrics.gauge('a', 'One\\two\n"three"', ['k']).setCollector(() => [[{ k: 'one\\two\n"three"' }, 1]]),
    expected: '# HELP a One\\\\two\\n"three"\n# TYPE a gauge\na{k="one\\\\two\\n\\"three\\""} 1\n',
  },
  {
    name: 'MetricRegistry renders cumulative histogram buckets',
    arrange: (metrics) => metrics.histogram('a', 'A.', () => ({ bounds: [0.5, 2], counts: [3, 0, 1], sum: 7.25 })),
    expected:
      '# HELP a A.\n# TYPE a histogram\n' +
      'a_bucket{le="0.5"} 3\na_bucket{le="2"} 3\na_bucket{le="+Inf"} 4\na_sum 7.25\na_count 4\n',
  },
  {
    name: 'MetricRegistry formats large, infinite and NaN values for Prometheus',
    arrange: (metrics) => {
      const values = [-0.5, 1e21, 2 ** 63, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, Number.NaN]
      metrics.gauge('a', 'A.', ['k']).setCollector(() => values.map((value, i) => [{ k: `${i}` }, value]))
    },
    expected:
      '# HELP a A.\n# TYPE a gauge\na{k="0"} -0.5\na{k="1"} 1e+21\na{k="2"} 9223372036854776000\n' +
      'a{k="3"} +Inf\na{k="4"} -Inf\na{k="5"} Nan\n', // Prometheus parses NaN in any case.
  },
]
for (const { name, arrange, expected } of CASES) {
  test(name, async () => {
    const metrics = new MetricRegistry()
    arrange(metrics)
    assert.equal(await metrics.render(), expected)
  })
}

test('MetricRegistry collects values at every render and drops series that no longer exist', async () => {
  const metrics = new MetricRegistry()
  const announced = metrics.gauge('announced', 'A.', ['ip'])
  let now = ['192.0.2.1', '192.0.2.2']
  metrics.gauge('counted', 'C.').setCollector(() => [[{}, now.length]])
  announced.setCollector(() => now.map((ip) => [{ ip }, 1]))
  const series = async () => (await metrics.render()).match(/^[^#\n].*/gm)
  assert.deepEqual(await series(), ['announced{ip="192.0.2.1"} 1', 'announced{ip="192.0.2.2"} 1', 'counted 2'])
  now = ['192.0.2.3']
  assert.deepEqual(await series(), ['announced{ip="192.0.2.3"} 1', 'counted 1'])
})

test('MetricRegistry rejects duplicate and invalid metric or label names', () => {
  const metrics = new MetricRegistry()
  metrics.counter('a_total', 'A.')
  assert.throws(() => metrics.gauge('a_total', 'A.'), { name: 'AssertionError' })
  assert.throws(() => metrics.gauge('a-b', 'A.'), /Invalid metric name/)
  assert.throws(() => metrics.gauge('a', 'A.', ['9']), /label name/i)
})

for (const { count } of [{ count: SERIES_PER_BATCH }, { count: 3 * SERIES_PER_BATCH + 1 }]) {
  test(`MetricRegistry collects ${count} series one batch at a time, and renders their header once`, async () => {
    const metrics = new MetricRegistry()
    let collected = 0
    metrics.gauge('a', 'A.', ['k']).setCollector(function* () {
      for (collected = 1; collected <= count; collected++) yield [{ k: `${collected}` }, 1]
    })
    const batches = metrics.renderInBatches()
    const first = batches.next().value
    assert.equal(collected, SERIES_PER_BATCH)
    const series = Array.from({ length: count }, (_, index) => `a{k="${index + 1}"} 1\n`)
    assert.equal((await Promise.all([first, ...batches])).join(''), `# HELP a A.\n# TYPE a gauge\n${series.join('')}`)
  })
}
