"""Judgements about moves: verdict, risks, order and outcome."""
