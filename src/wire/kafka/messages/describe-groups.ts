export const DESCRIBE_GROUPS = {
  name: 'DescribeGroups',
  key: 15,
  versions: [0, 5],
  flexibleFrom: 5,
  request: {
    groups: 'string[]',
    includeAuthorizedOperations: 'bool 3+',
  },
  response: {
    throttleTimeMs: 'int32 1+',
    groups: [
      '[]',
      {
        errorCode: 'int16',
        groupId: 'string',
        groupState: 'string',
        protocolType: 'string',
        protocolData: 'string',
        members: [
          '[]',
          {
            memberId: 'string',
            groupInstanceId: 'string? 4+',
            clientId: 'string',
            clientHost: 'string',
            memberMetadata: 'bytes',
            memberAssignment: 'bytes',
          },
        ],
        authorizedOperations: 'int32 3+ default=-2147483648',
      },
    ],
  },
} as const
