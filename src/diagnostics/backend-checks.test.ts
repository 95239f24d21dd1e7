// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TargetPortProbe } from '../findings/service-backends.ts'
import { describeRefusedPorts, findClosedTargetPorts } from './backend-checks.ts'

const REFUSALS: Readonly<Record<string, readonly TargetPortProbe[]>> = {
  'all Pods refuse the only port': [{ target: 80, result: 'refused' }],
  'the Pods accept another port': [{ target: 80, result: 'refused', openPort: 8080 }],
  'one Pod refuses the port': [{ target: 80, result: 'open', refusingPod: 'web-1' }],
  'the Pods refuse one of two ports': [
    { target: 80, result: 'open' },
    { target: 443, result: 'refused' },
  ],
}

for (const [name, ports] of Object.entries(REFUSALS)) {
  test(`the advice for a closed targetPort names 127.0.0.1 if ${name}`, () => {
    const backends = { selector: {}, pods: [], isComplete: true, ports }
    const findings = findClosedTargetPorts('shop/web', backends)
    const texts = [...findings.map(({ message }) => message), ...describeRefusedPorts(backends)]

    assert.equal(texts.length, 1)
    assert.match(texts[0] ?? '', /127\.0\.0\.1/)
  })
}

const MESSAGE_CASES: readonly Readonly<{ name: string; port: TargetPortProbe; expected: string }>[] = [
  {
    name: 'the port on which the Pods answer instead',
    port: { target: 80, result: 'refused', openPort: 8080 },
    expected:
      "No Pod answers on port 80, but one answers on port 8080. Check the Service's targetPort. If the application listens only on 127.0.0.1, make it listen on all addresses.",
  },
  {
    name: 'a port that no Pod declares',
    port: { target: 'http', result: 'undeclared' },
    expected: `No Pod has a port named "http". Correct the Service's targetPort.`,
  },
]
for (const { name, port, expected } of MESSAGE_CASES) {
  test(`findClosedTargetPorts names ${name}`, () => {
    const [finding] = findClosedTargetPorts('shop/web', { selector: {}, pods: [], isComplete: true, ports: [port] })

    assert.equal(finding?.message, expected)
  })
}
