// SPDX-License-Identifier: Apache-2.0
/** Reads the Service status and events that the controller writes to DIR/.status when it runs without Kubernetes. */
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { readFileIfExists } from './read-file-if-exists.ts'

export type Condition = Readonly<{ type: string; status: string; reason: string; message: string }>
export type ServiceStatus = Readonly<{ addresses: readonly string[]; conditions: readonly Condition[] }>

export type ServiceEvent = Readonly<{ type: string; reason: string; message: string }>

type StatusFile = { status?: { loadBalancer?: { ingress?: { ip: string }[] }; conditions?: Condition[] } }

/**
 * Returns a Service's addresses and conditions. Both lists are empty if the Service has no status or does not exist.
 */
export function readServiceStatus(directory: string, namespace: string, name: string): ServiceStatus {
  const text = readFileIfExists(join(directory, '.status', 'services', `${namespace}.${name}.json`))
  const { status }: StatusFile = JSON.parse(text ?? '{}')
  return {
    addresses: (status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip),
    conditions: status?.conditions ?? [],
  }
}

export function readServiceEvents(directory: string, namespace: string, name: string): ServiceEvent[] {
  const folder = join(directory, '.status', 'events')
  return globSync(`${namespace}.${name}.*.json`, { cwd: folder }).flatMap((file): ServiceEvent[] => {
    const text = readFileIfExists(join(folder, file))
    return text === undefined ? [] : [JSON.parse(text)]
  })
}
