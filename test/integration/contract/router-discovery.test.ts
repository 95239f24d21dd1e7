// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('IPv6 router discovery finds neighbors and advertises this node, in a network namespace', () =>
  runTestsInNamespace(join(import.meta.dirname, 'router-discovery-kernel.ts')))

test('IPv6 router discovery interoperates with FRR on a link with only link-local addresses', () =>
  runTestsInNamespace(join(import.meta.dirname, 'router-discovery-frr-kernel.ts')))
