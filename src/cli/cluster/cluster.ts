// SPDX-License-Identifier: Apache-2.0
/** Defines the CLI's handle on one cluster. */
import type { KubeApi } from '../../kube/api.ts'

/** The flags with which kubectl selects a cluster and a user, and the flag that locates the installation. */
export type ConnectionOptions = Readonly<{
  kubeconfig?: string
  context?: string
  as?: string
  asGroup?: readonly string[]
  /** Timeout of each API request in milliseconds, or 0 for none. */
  requestTimeout?: number
  /** Namespace of the object that the command names. */
  namespace?: string
  /** Namespace in which metallb-ts is installed. */
  metallbNamespace?: string
}>

export type Cluster = Readonly<{
  api: KubeApi
  contextName: string
  /** URL of the API server, as in the kubeconfig. */
  server: string
  /** Returns the kubeconfig's CA bundle in base64, or '' if the system's CAs are used. */
  readCertificateAuthority(): string
  /** Namespace of a named object: `-n`, else the context's namespace, else `default`. */
  objectNamespace: string
  /** Returns how far the API server's clock is ahead of the local one. It is 0 before the first response. */
  getClockOffsetMs(): number
  /**
   * Resolves with the namespace in which metallb-ts is installed. Throws an OperationalError with code `notInstalled`
   * if there is no installation, or a KubeError.
   */
  findMetallbNamespace(): Promise<string>
}>
