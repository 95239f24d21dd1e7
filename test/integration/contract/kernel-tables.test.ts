// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('routes and TCP connections are read from a real kernel in a network namespace', () =>
  runTestsInNamespace(join(import.meta.dirname, 'kernel-tables-cases.ts')))
