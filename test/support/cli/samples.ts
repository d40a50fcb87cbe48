// Descriptions of a cluster for tests of commands.

import type { BrokerInfo } from '../../../src/client/api.ts'
import { nodeId } from '../../../src/model/ids.ts'
import { brokerView } from '../client/fake-roles.ts'

export function brokerInfo(nodeNumber: number, changes: Partial<BrokerInfo> = {}): BrokerInfo {
  const address = { host: '127.0.0.1', port: 2911 + 10 * nodeNumber }
  return {
    ...brokerView(nodeId(String(nodeNumber).padStart(32, '0')), address),
    nodeNumber,
    displayName: `broker-${nodeNumber}`,
    hostLabel: '',
    version: '',
    diskTotalBytes: 0,
    diskFreeBytes: 0,
    ...changes,
  }
}
