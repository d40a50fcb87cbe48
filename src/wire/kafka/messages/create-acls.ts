export const CREATE_ACLS = {
  name: 'CreateAcls',
  key: 30,
  versions: [0, 3],
  flexibleFrom: 2,
  request: {
    creations: [
      '[]',
      {
        resourceType: 'int8',
        resourceName: 'string',
        resourcePatternType: 'int8 1+ default=3',
        principal: 'string',
        host: 'string',
        operation: 'int8',
        permissionType: 'int8',
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32',
    results: [
      '[]',
      {
        errorCode: 'int16',
        errorMessage: 'string?',
      },
    ],
  },
} as const
