// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from './wire-namespace.ts'

test('the ARP responder announces and replies on a veth pair', () =>
  runTestsInNamespace(join(import.meta.dirname, 'wire-cases.ts')))
