export const SYNC_GROUP = {
  name: 'SyncGroup',
  key: 14,
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: 'string',
    generationId: 'int32',
    memberId: 'string',
    groupInstanceId: 'string? 3+',
    protocolType: 'string? 5+',
    protocolName: 'string? 5+',
    assignments: [
      '[]',
      {
        memberId: 'string',
        assignment: 'bytes',
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32 1+',
    errorCode: 'int16',
    protocolType: 'string? 5+',
    protocolName: 'string? 5+',
    assignment: 'bytes',
  },
} as const
