export const JOIN_GROUP = {
  name: 'JoinGroup',
  key: 11,
  versions: [0, 9],
  flexibleFrom: 6,
  request: {
    groupId: 'string',
    sessionTimeoutMs: 'int32',
    rebalanceTimeoutMs: 'int32 1+ default=-1',
    memberId: 'string',
    groupInstanceId: 'string? 5+',
    protocolType: 'string',
    protocols: [
      '[]',
      {
        name: 'string',
        metadata: 'bytes',
      },
    ],
    reason: 'string? 8+',
  },
  response: {
    throttleTimeMs: 'int32 2+',
    errorCode: 'int16',
    generationId: 'int32 default=-1',
    protocolType: 'string? 7+',
    protocolName: 'string? nullFrom=7',
    leader: 'string',
    skipAssignment: 'bool 9+',
    memberId: 'string',
    members: [
      '[]',
      {
        memberId: 'string',
        groupInstanceId: 'string? 5+',
        metadata: 'bytes',
      },
    ],
  },
} as const
