// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readCpuLimitMillicores } from './cpu-limit.ts'

/** A test case. The paths in `files` are relative to /sys/fs/cgroup. */
type Case = Readonly<{ name: string; cgroup: string; files: Record<string, string>; millicores: number | null }>
const CASES: readonly Case[] = [
  {
    name: 'reads the limit of a container with cgroup v2',
    cgroup: '0::/\n',
    files: { 'cpu.max': '2500 100000\n' },
    millicores: 25,
  },
  {
    name: 'returns null without a limit under cgroup v2',
    cgroup: '0::/\n',
    files: { 'cpu.max': 'max 100000\n' },
    millicores: null,
  },
  {
    name: 'uses the limit of a systemd slice that is stricter than its service',
    cgroup: '0::/lb.slice/speaker.service\n',
    files: { 'lb.slice/cpu.max': '5000 100000\n', 'lb.slice/speaker.service/cpu.max': '20000 100000\n' },
    millicores: 50,
  },
  {
    name: 'reads the limit of a cgroup v1 container whose cgroup is mounted as the root',
    cgroup: '5:cpuset:/other\n4:cpu,cpuacct:/kubepods/pod1/speaker\n0::/\n',
    files: { 'cpu/cpu.cfs_quota_us': '5000\n', 'cpu/cpu.cfs_period_us': '100000\n' },
    millicores: 50,
  },
  {
    name: 'returns null without a limit under cgroup v1',
    cgroup: '4:cpu:/\n',
    files: { 'cpu/cpu.cfs_quota_us': '-1\n', 'cpu/cpu.cfs_period_us': '100000\n' },
    millicores: null,
  },
  {
    name: 'returns null if no cgroup file system is mounted',
    cgroup: '4:cpu:/a\n0::/a\n',
    files: {},
    millicores: null,
  },
]
for (const { name, cgroup, files, millicores } of CASES) {
  test(`when reading the process's CPU limit from cgroups, readCpuLimitMillicores ${name}`, () => {
    const contents: Case['files'] = { ...files, '/proc/self/cgroup': cgroup }
    assert.equal(
      readCpuLimitMillicores((path) => contents[path.replace('/sys/fs/cgroup/', '')] ?? ''),
      millicores,
    )
  })
}
