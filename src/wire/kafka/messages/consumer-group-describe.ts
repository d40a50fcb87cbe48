const ASSIGNMENT = {
  topicPartitions: ['[]', { topicId: 'uuid', topicName: 'string', partitions: 'int32[]' }],
} as const

export const CONSUMER_GROUP_DESCRIBE = {
  name: 'ConsumerGroupDescribe',
  key: 69,
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groupIds: 'string[]',
    includeAuthorizedOperations: 'bool',
  },
  response: {
    throttleTimeMs: 'int32',
    groups: [
      '[]',
      {
        errorCode: 'int16',
        errorMessage: 'string?',
        groupId: 'string',
        groupState: 'string',
        groupEpoch: 'int32',
        assignmentEpoch: 'int32',
        assignorName: 'string',
        members: [
          '[]',
          {
            memberId: 'string',
            instanceId: 'string?',
            rackId: 'string?',
            memberEpoch: 'int32',
            clientId: 'string',
            clientHost: 'string',
            subscribedTopicNames: 'string[]',
            subscribedTopicRegex: 'string?',
            assignment: ['{}', ASSIGNMENT],
            targetAssignment: ['{}', ASSIGNMENT],
            memberType: 'int8 1+ default=-1',
          },
        ],
        authorizedOperations: 'int32 default=-2147483648',
      },
    ],
  },
} as const
