/** Cardumen calls these before it reaches the real world. They do nothing, unless a simulation has put its guard there. */
export const guardedCalls = { join: (): void => undefined }
