// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './run-with-netns-hosts.ts'

test("the CLI finds a Pod's credentials and a local daemon's socket (cli-in-pod-cases.ts)", () =>
  runTestsWithHosts('cli-in-pod-cases.ts'))
