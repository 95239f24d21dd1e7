// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('MetalLB reports Pod Security denials, competing load balancers and an empty memberlist key', () =>
  runTestsInNamespace(join(import.meta.dirname, 'distributions-cases.ts')))
