// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the node check recognizes asymmetric return paths in the routing tables of a real kernel', () =>
  runTestsInNamespace(join(import.meta.dirname, 'asymmetric-pools-cases.ts')))
