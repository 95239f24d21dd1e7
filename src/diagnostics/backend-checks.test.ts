// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeRefusedPorts, findClosedTargetPorts, type TargetPortProbe } from './backend-checks.ts'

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
