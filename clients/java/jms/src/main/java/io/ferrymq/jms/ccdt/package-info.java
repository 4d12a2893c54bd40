/** Reads client channel definition tables. Internal: applications must not use this package. */
package io.ferrymq.jms.ccdt;
