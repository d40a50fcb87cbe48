export const LEAVE_GROUP = {
  name: 'LeaveGroup',
  key: 13,
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: 'string',
    memberId: 'string 0-2',
    members: [
      '[] 3+',
      {
        memberId: 'string',
        groupInstanceId: 'string?',
        reason: 'string? 5+',
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32 1+',
    errorCode: 'int16',
    members: [
      '[] 3+',
      {
        memberId: 'string',
        groupInstanceId: 'string?',
        errorCode: 'int16',
      },
    ],
  },
} as const
