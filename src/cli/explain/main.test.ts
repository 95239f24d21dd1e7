// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseExplainTarget } from './main.ts'

const CASES: [typed: string, namespace: string, meant: string | RegExp][] = [
  ['service shop/web', '', 'service shop/web'],
  ['svc web', '', 'service web'],
  ['service/web', 'shop', 'service shop/web'],
  ['Services web', 'shop', 'service shop/web'],
  ['svc/shop/web', 'other', 'service shop/web'],
  ['ipaddresspools.metallb.io/lan', 'shop', 'pool lan'],
  ['addresses 2001:db8::1', '', 'address 2001:db8::1'],
  ['no node-1', '', 'node node-1'],
  ['192.0.2.1', '', 'address 192.0.2.1'],
  ['svc', '', /missing service name; usage: explain service NAME/],
  ['servce web', '', /did you mean service\?/],
  ['web', '', /unknown kind "web"; expected one of: service, /],
]
for (const [input, namespace, expected] of CASES) {
  test(`parseExplainTarget resolves or rejects the arguments "${input}${namespace && ` -n ${namespace}`}"`, () => {
    const args = input.split(' ')
    if (typeof expected === 'string')
      assert.equal(Object.values(parseExplainTarget(args, namespace)).join(' '), expected)
    else assert.throws(() => parseExplainTarget(args, namespace), expected)
  })
}
