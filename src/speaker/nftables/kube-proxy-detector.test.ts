// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { buildNodeLink } from '../../../test/framework/builders/plan/return-path-fixture.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { SimLinks } from '../../../test/framework/fake/network-links.ts'
import { fetchProxyMode, KubeProxyDetector } from './kube-proxy-detector.ts'

const DETECTOR_CASES = [
  { name: 'accepts iptables mode', answers: ['iptables'], expected: [null] },
  { name: 'notices a kube-proxy that starts later', answers: [null, null, 'nftables'], expected: [null] },
  { name: 'keeps the mode while kube-proxy restarts', answers: ['nftables', null, 'nftables'], expected: [null] },
  { name: 'notices a new mode', answers: ['nftables', 'ipvs'], expected: [null, 'kube-proxy is in ipvs mode'] },
  { name: 'reports no change without kube-proxy', answers: [], expected: [] },
  {
    name: 'rejects an eBPF data plane that starts next to kube-proxy',
    answers: ['iptables'],
    link: 'cilium_host',
    expected: [null, 'Cilium forwards with eBPF (there is an interface cilium_host)'],
  },
]
for (const { name, answers, link = 'eth0', expected } of DETECTOR_CASES) {
  test(`KubeProxyDetector ${name}`, async (t) => {
    const [clock, links] = [new SimClock(), new SimLinks([])]
    const detector = new KubeProxyDetector({ clock, links, fetchMode: () => Promise.resolve(answers.shift() ?? null) })
    const reasons: unknown[] = []
    detector.watch(() => reasons.push(detector.unsupportedReason), t.signal)
    await clock.advance(120_000)
    links.replace([{ ...buildNodeLink(0, '10.0.0.1/24'), name: link }])
    assert.deepEqual(reasons, expected)
    assert.equal(detector.isUnknown, expected.length === 0)
  })
}

test('KubeProxyDetector.detectNow notices a kube-proxy that has started since the last poll', async (t) => {
  const [clock, answers] = [new SimClock(), [null, 'nftables']]
  const fetchMode = () => Promise.resolve(answers.shift() ?? null)
  const detector = new KubeProxyDetector({ clock, links: new SimLinks([]), fetchMode })
  const reasons: unknown[] = []
  detector.watch(() => reasons.push(detector.unsupportedReason), t.signal)
  await clock.advance(1)
  await detector.detectNow()
  assert.deepEqual(reasons, [null])
})

test('KubeProxyDetector says where kube-proxy has not answered', () => {
  const [clock, links] = [new SimClock(), new SimLinks([])]
  const detector = new KubeProxyDetector({ clock, links, fetchMode: () => Promise.resolve(null) })

  assert.equal(detector.unsupportedReason, 'kube-proxy has not answered at localhost:10249/proxyMode')
})

const RESPONSE_CASES = [
  { name: 'returns the mode', status: 200, body: 'nftables', expected: 'nftables' },
  { name: 'ignores an error response', status: 404, body: 'nftables', expected: null },
  { name: 'ignores a long response', status: 200, body: 'a'.repeat(1000), expected: null },
  { name: 'ignores the page of another program', status: 200, body: '<html>', expected: null },
]
for (const { name, status, body, expected } of RESPONSE_CASES) {
  test(`fetchProxyMode ${name}`, async (t) => {
    const server = createServer((_, response) => response.writeHead(status).end(body)).listen(0, '127.0.0.1')
    t.after(() => server.close())
    await once(server, 'listening')
    const address = server.address()
    assert.ok(address !== null && typeof address === 'object')
    assert.equal(await fetchProxyMode(address.port), expected)
  })
}
