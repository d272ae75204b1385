/** The version of the running code. package.json has the same, but may be replaced under a running process. */
export const cardumenVersion = '0.3.0'
