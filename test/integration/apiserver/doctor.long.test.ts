// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './run-with-netns-hosts.ts'

test('doctor detects cluster problems and prints commands that fix them', () => runTestsWithHosts('doctor-cases.ts'))

test('speakers detect node problems and report commands that fix them', () =>
  runTestsWithHosts('doctor-nodes-cases.ts'))

test('doctor recognizes an asymmetric return path and checks the gateways of pools', () =>
  runTestsWithHosts('doctor-return-path-cases.ts'))

test("the results of the speakers' ARP/NDP probes are reported to users", () => runTestsWithHosts('l2-probe-cases.ts'))

test('explain and doctor show whether the speakers answer ping', () => runTestsWithHosts('ping-status-cases.ts'))
