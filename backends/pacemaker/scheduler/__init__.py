"""Questions for crm_simulate, and its answers."""
