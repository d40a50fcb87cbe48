import type { Profile } from '../../src/model/cluster/swim.ts'

/** A member that uses the default ports of `host`. */
export function profileAt(host: string, changes: Partial<Profile>): Profile {
  const at = (port: number) => ({ host, port })
  const labels = { name: host, hostLabel: host, rackLabel: '' }
  const sizes = { capacityBytes: 0, loadBytes: 0 }
  return { ...labels, cluster: at(2922), client: at(2921), data: at(2923), ...sizes, ...changes }
}
