//! Text embeddings by models of the BERT family, computed in the process.
