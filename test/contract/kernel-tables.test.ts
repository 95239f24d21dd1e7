// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../lab/wire-namespace.ts'

test('the routes and TCP connections of a real kernel (kernel-tables-cases.ts, in a network namespace)', () =>
  runTestsInNamespace(join(import.meta.dirname, 'kernel-tables-cases.ts')))
