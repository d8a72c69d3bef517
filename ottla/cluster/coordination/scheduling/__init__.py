"""The shell around the timetable of scheduled records: its log, its intake and its deliveries."""
