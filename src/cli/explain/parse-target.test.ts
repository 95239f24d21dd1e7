// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseExplainTarget } from './parse-target.ts'

const CASES: Readonly<{ input: string; namespace: string; expected: string | RegExp }>[] = [
  { input: 'service shop/web', namespace: '', expected: 'service shop/web' },
  { input: 'svc web', namespace: '', expected: 'service web' },
  { input: 'service/web', namespace: 'shop', expected: 'service shop/web' },
  { input: 'Services web', namespace: 'shop', expected: 'service shop/web' },
  { input: 'svc/shop/web', namespace: 'other', expected: 'service shop/web' },
  { input: 'ipaddresspools.metallb.io/lan', namespace: 'shop', expected: 'pool lan' },
  { input: 'addresses 2001:db8::1', namespace: '', expected: 'address 2001:db8::1' },
  { input: 'no node-1', namespace: '', expected: 'node node-1' },
  { input: '192.0.2.1', namespace: '', expected: 'address 192.0.2.1' },
  { input: 'svc', namespace: '', expected: /missing service name; usage: explain service NAME/ },
  { input: 'servce web', namespace: '', expected: /did you mean service\?/ },
  { input: 'node-1', namespace: '', expected: /did you mean node\/node-1\?/ },
  { input: 'web', namespace: '', expected: /unknown kind "web"; expected one of: service, .*, as in service\/NAME$/ },
]
for (const { input, namespace, expected } of CASES) {
  test(`parseExplainTarget resolves or rejects the arguments "${input}${namespace && ` -n ${namespace}`}"`, () => {
    const args = input.split(' ')
    if (typeof expected === 'string') {
      assert.equal(Object.values(parseExplainTarget(args, namespace)).join(' '), expected)
    } else assert.throws(() => parseExplainTarget(args, namespace), expected)
  })
}
