// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileFieldSelector } from './reflector.ts'

const OBJECT = { metadata: { name: 'web' }, spec: { type: 'LoadBalancer', port: 80 } }

const SELECTOR_CASES: [string, boolean][] = [
  ['spec.type=LoadBalancer', true],
  ['spec.type==LoadBalancer', true],
  ['spec.type!=LoadBalancer', false],
  ['spec.type=ClusterIP', false],
  ['spec.type!=ClusterIP', true],
  ['spec.type=LoadBalancer,metadata.name=web', true],
  ['spec.type=LoadBalancer,metadata.name!=web', false],
  ['spec.nodeName=', true],
  ['spec.nodeName!=', false],
  ['spec.port=80', false],
  ['spec.constructor=x', false],
]
for (const [selector, expected] of SELECTOR_CASES) {
  test(`compileFieldSelector evaluates ${selector}`, () =>
    assert.equal(compileFieldSelector(selector)(OBJECT), expected))
}
for (const object of [null, 'x', [], { spec: null }]) {
  test(`compileFieldSelector does not match the malformed object ${JSON.stringify(object)}`, () => {
    assert.equal(compileFieldSelector('spec.type=LoadBalancer')(object), false)
  })
}
