export const LIST_GROUPS = {
  name: 'ListGroups',
  key: 16,
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    statesFilter: 'string[] 4+',
    typesFilter: 'string[] 5+',
  },
  response: {
    throttleTimeMs: 'int32 1+',
    errorCode: 'int16',
    groups: [
      '[]',
      {
        groupId: 'string',
        protocolType: 'string',
        groupState: 'string 4+',
        groupType: 'string 5+',
      },
    ],
  },
} as const
