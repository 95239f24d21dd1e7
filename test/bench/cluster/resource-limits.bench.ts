// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the controller and the speaker with the limits of a small Pod: 0.2 cores, 128 MiB, and no capability except
 * NET_RAW.
 */
import assert from 'node:assert/strict'
import { OperationalError } from '../../../src/lib/errors.ts'
import type { ApiClient } from '../../framework/apiserver/api-client.ts'
import { ResourceCgroup } from '../../framework/apiserver/cgroup-limits.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { type ObjectsByName, waitForObjects } from '../../framework/apiserver/wait-for-objects.ts'
import type { Measurement } from '../measurement.ts'
import { AllocationWatcher } from './allocation-watcher.ts'
import {
  type BenchClusterFixture,
  createBenchCluster,
  L2_STATUSES,
  startController,
  startSpeaker,
} from './cluster-fixture.ts'
import { createEndpoints, createServices, waitForAllAssigned } from './service-churn.ts'

const SERVICE_COUNT = 2000
const SMALL_POD_LIMITS = { cores: 0.2, memoryBytes: 128 * 2 ** 20 }
/** Status objects are written at 50 per second, and events are written last. */
const TIMEOUT_MS = 120_000

/** Runs the benchmark. Lost events, lost status objects and OOM kills are counts with a threshold of 0. */
export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster()
  const assignments = new AllocationWatcher()
  try {
    return await measureWithLimits(fixture, assignments)
  } finally {
    assignments.stop()
    await fixture.server.stop()
  }
}

async function measureWithLimits(
  fixture: BenchClusterFixture,
  assignments: AllocationWatcher,
): Promise<readonly Measurement[]> {
  const { client } = fixture.server
  const [controllerQuota, speakerQuota] = [new ResourceCgroup(SMALL_POD_LIMITS), new ResourceCgroup(SMALL_POD_LIMITS)]
  const controller = await startController(fixture, controllerQuota.wrapperCommand)
  const speaker = await startSpeaker(fixture, speakerQuota.wrapperCommand)
  const programs = [controller, speaker]
  try {
    await assignments.start(client)
    const [lastCreate] = await Promise.all([
      createServices(client, 0, SERVICE_COUNT),
      createEndpoints(client, 0, SERVICE_COUNT),
    ])
    const lastAddress = await waitForAllAssigned(assignments, 0, SERVICE_COUNT)
    const missingEvents = await countServicesWithoutObject(
      client,
      '/api/v1/namespaces/default/events',
      getEventServiceName,
    )
    const missingStatuses = await countServicesWithoutObject(client, L2_STATUSES, getStatusServiceName)
    assert.ok(
      programs.every(({ hasExited }) => !hasExited),
      programs.map((program) => program.formatLogTail()).join('\n'),
    )
    const name = `a small Pod, ${SERVICE_COUNT.toLocaleString('en-US')} Services`
    return [
      { name: `${name}: last address after last create`, value: lastAddress - lastCreate, unit: 'ms', threshold: null },
      {
        name: `${name}: processes killed for their memory`,
        value: controllerQuota.countOomKills() + speakerQuota.countOomKills(),
        unit: '',
        threshold: 0,
      },
      { name: `${name}: Services without their event`, value: missingEvents, unit: '', threshold: 0 },
      { name: `${name}: Services without their speaker's status`, value: missingStatuses, unit: '', threshold: 0 },
      { name: `${name}: controller, working set`, value: controller.workingSetMb(), unit: 'MB', threshold: null },
      { name: `${name}: speaker, working set`, value: speaker.workingSetMb(), unit: 'MB', threshold: null },
      {
        name: `${name}: controller, working set of its cgroup`,
        value: controllerQuota.readWorkingSetMb(),
        unit: 'MB',
        threshold: null,
      },
      {
        name: `${name}: speaker, working set of its cgroup`,
        value: speakerQuota.readWorkingSetMb(),
        unit: 'MB',
        threshold: null,
      },
    ]
  } finally {
    await Promise.all(programs.map((program) => program.stop()))
  }
}

const getEventServiceName = (event: unknown) =>
  getNestedField(event, 'reason') === 'IPAllocated' ? getNestedField(event, 'involvedObject', 'name') : undefined
const getStatusServiceName = (status: unknown) => getNestedField(status, 'status', 'serviceName')

/**
 * Waits until every Service has an object in the collection at `path`, or until the timeout. Returns the number of
 * Services that still have none.
 */
async function countServicesWithoutObject(
  client: ApiClient,
  path: string,
  getServiceName: (object: unknown) => unknown,
): Promise<number> {
  const countMissing = (objects: ObjectsByName) => {
    const subjects = new Set([...objects.values()].map(getServiceName))
    return Array.from({ length: SERVICE_COUNT }, (_, index) => `service-${index}`).filter((name) => !subjects.has(name))
      .length
  }
  let latest = SERVICE_COUNT
  const holds = (objects: ObjectsByName) => (latest = countMissing(objects)) === 0
  try {
    await waitForObjects(client, path, { holds, what: 'an object for each Service', deadlineMs: TIMEOUT_MS })
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
  }
  return latest
}
