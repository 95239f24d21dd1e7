// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileFieldSelector } from './reflector.ts'

const OBJECT = { metadata: { name: 'web' }, spec: { type: 'LoadBalancer', port: 80 } }

const SELECTOR_CASES: Readonly<{ selector: string; expected: boolean }>[] = [
  { selector: 'spec.type=LoadBalancer', expected: true },
  { selector: 'spec.type==LoadBalancer', expected: true },
  { selector: 'spec.type!=LoadBalancer', expected: false },
  { selector: 'spec.type=ClusterIP', expected: false },
  { selector: 'spec.type!=ClusterIP', expected: true },
  { selector: 'spec.type=LoadBalancer,metadata.name=web', expected: true },
  { selector: 'spec.type=LoadBalancer,metadata.name!=web', expected: false },
  { selector: 'spec.nodeName=', expected: true },
  { selector: 'spec.nodeName!=', expected: false },
  { selector: 'spec.port=80', expected: false },
  { selector: 'spec.constructor=x', expected: false },
]
for (const { selector, expected } of SELECTOR_CASES) {
  test(`compileFieldSelector evaluates the Kubernetes field selector ${selector} against an object`, () =>
    assert.equal(compileFieldSelector(selector)(OBJECT), expected))
}
for (const object of [null, 'x', [], { spec: null }]) {
  test(`compileFieldSelector does not match the malformed object ${JSON.stringify(object)}`, () => {
    assert.equal(compileFieldSelector('spec.type=LoadBalancer')(object), false)
  })
}
