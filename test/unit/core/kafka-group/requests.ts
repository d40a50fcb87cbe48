import type { JoinRequest } from '../../../../src/model/group/kafka-group.ts'

export function joinRequest(overrides: Partial<JoinRequest> = {}): JoinRequest {
  return {
    group: 'g',
    memberId: '',
    groupInstanceId: null,
    clientId: 'app',
    clientHost: 'host',
    sessionTimeoutMs: 6000,
    rebalanceTimeoutMs: 10_000,
    protocolType: 'consumer',
    protocols: protocols('range'),
    initialDelayMs: 0,
    requiresMemberId: false,
    canSkipAssignment: true,
    ...overrides,
  }
}

export function protocols(...names: string[]): JoinRequest['protocols'] {
  return names.map((name) => ({ name, metadata: Uint8Array.of(1) }))
}
