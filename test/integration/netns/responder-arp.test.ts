// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the ARP responder announces and replies on a veth pair', () =>
  runTestsInNamespace(join(import.meta.dirname, 'responder-arp-cases.ts')))
