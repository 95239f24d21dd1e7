// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../lab/wire-namespace.ts'

test('ARP/NDP address probes receive replies over a veth pair in a network namespace', () =>
  runTestsInNamespace(join(import.meta.dirname, 'answer-port-kernel.ts')))
