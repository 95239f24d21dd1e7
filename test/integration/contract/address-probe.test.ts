// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('ARP/NDP address probes receive replies over a veth pair in a network namespace', () =>
  runTestsInNamespace(join(import.meta.dirname, 'address-probe-kernel.ts')))
