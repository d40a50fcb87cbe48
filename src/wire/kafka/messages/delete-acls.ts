import { DESCRIBE_ACLS } from './describe-acls.ts'

export const DELETE_ACLS = {
  name: 'DeleteAcls',
  key: 31,
  versions: [0, 3],
  flexibleFrom: 2,
  request: {
    filters: ['[]', DESCRIBE_ACLS.request],
  },
  response: {
    throttleTimeMs: 'int32',
    filterResults: [
      '[]',
      {
        errorCode: 'int16',
        errorMessage: 'string?',
        matchingAcls: [
          '[]',
          {
            errorCode: 'int16',
            errorMessage: 'string?',
            resourceType: 'int8',
            resourceName: 'string',
            patternType: 'int8 1+ default=3',
            principal: 'string',
            host: 'string',
            operation: 'int8',
            permissionType: 'int8',
          },
        ],
      },
    ],
  },
} as const
