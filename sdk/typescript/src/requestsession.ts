/** The middleware sets `current`, which returns the session of the running request. */
export const requestSession: { current?: () => string | undefined } = {};
