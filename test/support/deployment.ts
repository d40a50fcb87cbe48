// The set-up of docs/operate/deploy.md, for tests with real brokers: TLS, logins with narrow grants, a
// cluster key, zones and scheduled backups. The clusters of a process share their secrets.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { variableOf } from '../../src/app/config/key.ts'
import type { GrantSpec } from '../../src/client/admin/access-api.ts'
import { EastGuard } from '../../src/index.ts'
import { topicGrant } from './access.ts'
import { loginOptions } from './logins.ts'
import { PASSWORD, secureConfig } from './secure-config.ts'
import { tempDir } from './temp-dir.ts'

/** On loopback, and in the network namespaces of torture/netns. */
const HOSTS = ['127.0.0', '10.77.0'].flatMap((network) =>
  [1, 2, 3, 4, 5].map((host) => `${network}.${host}`),
)
const ZONES = 3

const secrets = tempDir('secrets')
const { ca, config } = await secureConfig(secrets, HOSTS)
const { tls_ca_file: caFile, ...secured } = config
writeFileSync(join(secrets, 'cluster-key'), 'the key that the brokers of this test share')

export const CA: string = ca.cert

/** The brokers' key and certificate in one PEM text. */
export function brokerKeystore(): string {
  return [config.tls_key_file, config.tls_cert_file]
    .map((file) => readFileSync(file, 'utf8'))
    .join('\n')
}

export function loginAs(user: string): ReturnType<typeof loginOptions> {
  return loginOptions({ caFile, user, password: PASSWORD })
}

/** Options of the SDK. Operators' calls use `ADMIN`, and the load uses `SERVICE`. */
export const ADMIN = loginAs('admin').sdk
export const SERVICE = loginAs('service').sdk

/** What a service may use. A name that ends in `*` is a prefix. */
export interface Needs {
  /** It writes and reads these. */
  readonly topics?: readonly string[]
  /** It creates, alters and deletes these. */
  readonly managedTopics?: readonly string[]
  readonly groups?: readonly string[]
  readonly transactionalIds?: readonly string[]
}

/** `Client` is the class of an older SDK, for brokers that this one refuses. */
export async function addService(
  seeds: readonly string[],
  user: string,
  needs: Needs,
  Client: typeof EastGuard = EastGuard,
): Promise<void> {
  const on = (
    resource: GrantSpec['resource'],
    names: readonly string[] = [],
    ...operations: GrantSpec['operation'][]
  ): GrantSpec[] =>
    names.flatMap((name) =>
      operations.map((operation) => ({ ...topicGrant(operation, name), resource })),
    )
  await using client = new Client({ ...ADMIN, seeds })
  await client.access().createUser(user, PASSWORD)
  const grants = [
    ...on('topic', needs.topics, 'produce', 'consume'),
    ...on('topic', needs.managedTopics, 'create', 'reshape', 'delete'),
    ...on('group', needs.groups, 'consume'),
    ...on('transactional-id', needs.transactionalIds, 'produce'),
  ]
  await client.access().grant(user, grants)
}

/** The settings of one cluster. */
export class Deployment {
  readonly ca: string = CA
  readonly admin = ADMIN
  /** The settings that all brokers share. */
  readonly config = {
    ...secured,
    cluster_key_file: join(secrets, 'cluster-key'),
    object_store_url: pathToFileURL(tempDir('store')).href,
    // Far more often than in production, so that every run has backups during its faults.
    backup_interval_ms: '30s',
    backups_kept: '3',
  }
  private readonly needs: Needs | undefined

  /** `needs` are those of the user `service`, which does not exist without them. */
  constructor(needs?: Needs) {
    this.needs = needs
  }

  configOf(broker: number) {
    return { ...this.config, rack_label: `zone-${(broker % ZONES) + 1}` }
  }

  /** Unlike flags, variables are ignored by a release that does not know them. */
  processOptions(broker: number): { readonly ca: string; readonly env: Record<string, string> } {
    const variables = Object.entries(this.configOf(broker)).map(([key, value]) => [
      variableOf(key),
      value,
    ])
    return { ca: CA, env: Object.fromEntries(variables) }
  }

  async addService(seeds: readonly string[]): Promise<void> {
    if (this.needs !== undefined) await addService(seeds, 'service', this.needs)
  }
}
